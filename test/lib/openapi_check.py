"""Checks a running httpgate against the OpenAPI description that it serves, in both directions.

Usage: openapi_check.py PORT MANUAL SERVER_PID STALE_CURSOR
The gateway needs a short --read-timeout and a small --max-connections. The quorum table t must be on one server.
"""
import http.client
import json
import os
import re
import signal
import socket
import subprocess
import sys
import time

import jsonschema
import yaml

PORT, MANUAL, SERVER_PID, STALE_CURSOR = int(sys.argv[1]), sys.argv[2], int(sys.argv[3]), sys.argv[4]
METHODS = {'GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'PATCH', 'OPTIONS'}
AS_JSON = {'Accept': 'application/json'}
VALUES = {'point': '1', 'box': '0:1', 'level': 'majority', 'timeout': '9s', 'ttl': '1h', 'by': '1', 'limit': '1',
          'size': '1', 'cursor': 'AAAA'}


def connect():
    return socket.create_connection(('127.0.0.1', PORT), timeout=60)


def start(method, target, headers=None, body='', end='\r\n'):
    headers = {'Host': 'localhost', 'Content-Length': len(body), **(headers or {})}
    lines = ''.join(f'{name}: {value}\r\n' for name, value in headers.items() if value is not None)
    connection = connect()
    connection.sendall(f'{method} {target} HTTP/1.1\r\n{lines}{end}{body}'.encode())
    return connection


def receive(connection, method, endless=False):
    with connection, http.client.HTTPResponse(connection, method=method) as response:
        response.begin()
        return response, (response.readline() if endless else response.read()).decode()


def send(method, target):
    return receive(start(method, target, body='1' if method == 'PUT' else ''), method)


def resolve(node):
    """Inlines references, and forbids fields that a schema does not list."""
    if isinstance(node, list):
        return [resolve(item) for item in node]
    if not isinstance(node, dict):
        return node
    if '$ref' in node:
        _, _, section, name = node['$ref'].split('/')
        return resolve(DOCUMENT['components'][section][name])
    assert node.get('type') != 'integer' or node.get('format') == 'int64', node
    closed = {'additionalProperties': False} if 'properties' in node else {}
    nullable = {'type': [node['type'], 'null']} if node.get('nullable') else {}  # JSON Schema lacks this keyword
    return {**{key: resolve(value) for key, value in node.items()}, **closed, **nullable}


class Operation:
    def __init__(self, path, method, description):
        self.path, self.method, self.description = path, method.upper(), description
        self.id = description['operationId']
        self.query = {p['name']: p for p in description['parameters'] if p['in'] == 'query'}
        self.headers = {p['name'] for p in description['parameters'] if p['in'] == 'header'}
        self.uses_cluster = description.get('security') != []
        self.seen = set()

    def start(self, query=None, headers=None, body=None, table='t', end='\r\n'):
        """Sends a valid request, unless the arguments make it invalid."""
        defaults = {'key': 'k', 'ttl': '1h', 'prefix': 'k'}
        query = {**{name: value for name, value in defaults.items() if name in self.query}, **(query or {})}
        if body is None and 'requestBody' in self.description:
            body = {'batch': '[{"key":"k","value":"1"}]', 'multi_get': '["k","none"]', 'watch_from_body': CURSOR,
                    'txn': json.dumps([{'put': {'table': table, 'key': 'k', 'value': '1'}}])}
            body = body.get(self.id, '1')
        target = self.path.format(table=table, key='k') + '?' + '&'.join(f'{k}={v}' for k, v in query.items())
        return start(self.method, target, headers, body or '', end)

    def check(self, connection):
        """Checks that the response is as described, and returns its status and body."""
        response, body = receive(connection, self.method, endless='watch' in self.id)
        described = self.description['responses'].get(str(response.status))
        assert described, f'{self.id}: undescribed status {response.status}: {body}'
        self.seen.add(response.status)
        if response.status != 304:
            kind = response.getheader('Content-Type')
            schema = described['content'][kind]['schema']
            for text in {'application/json': [body], 'application/x-ndjson': body.splitlines()}.get(kind, []):
                jsonschema.Draft4Validator(schema).validate(json.loads(text))
        return response.status, body

    def call(self, **arguments):
        return self.check(self.start(**arguments))


def check_routes():
    for path, methods in PATHS.items():
        described = {method.upper() for method in methods} | ({'HEAD'} if 'get' in methods else set())
        for method in METHODS - described:
            response, _ = send(method, path.format(table='t', key='k'))
            assert response.status == 405, (method, path)
            assert set(response.getheader('Allow').split(', ')) == described, (method, path)
    with open(MANUAL) as file:
        manual = ' '.join(line for line in file if line.startswith('.It Li ') or 'POST /watch' in line)
    described = {(op.method, op.path.replace('/v1/tables/{table}', '').replace('{key}', '')) for op in OPERATIONS}
    assert described == set(re.findall(r'([A-Z]+) (/\S+)', manual))
    assert send('GET', '/v1/tables/t/other')[0].status == 404
    assert len({op.id for op in OPERATIONS}) == len(OPERATIONS)


def check_parameters(op):
    accepted = json.loads(op.call(query={'other': '1'})[1])['error'].split('takes: ')[1].split()
    assert set(accepted) == set(op.query) | ({'key'} if '{key}' in op.path else set()), op.id
    for name, parameter in op.query.items():
        value = 'true' if parameter['schema']['type'] == 'boolean' else VALUES.get(name, 'k')
        assert not re.search(f'unknown parameter|parameter {name}:', op.call(query={name: value})[1]), (op.id, name)


def provoke_statuses(op):
    assert send('PUT', '/v1/tables/t/records/k')[0].status == 200
    if 'If-None-Match' in op.headers:
        op.call(headers={'If-None-Match': '*'})
    if 'If-Match' in op.headers:
        assert op.call(headers={'If-Match': '"' + '1' * 40 + '"'})[0] == 412, op.id
    if 'Cantle-Series' in op.headers:
        headers = {'Cantle-Client': op.id, 'Cantle-Series': 1, 'Cantle-Age-Ms': 1900000}
        assert op.call(headers=headers)[0] == 409, op.id
    assert send('PUT', '/v1/tables/t/records/k')[0].status == 200
    assert op.call()[0] == 200, op.id
    op.call(table='missing')
    for headers in [{'Host': None}, {'Authorization': 'Basic x'}, {'Origin': 'null'}, {'Content-Length': 1 << 30},
                    {'Padding': 'x' * 33000}, {'Transfer-Encoding': 'other', 'Content-Length': None}]:
        op.call(headers=headers)
    if op.id == 'txn':
        assert op.call(body='{"get": {"table": "t", "key": "k"}}')[0] == 200
        assert op.call(body='{"check": {"table": "t", "key": "k", "absent": true}}')[0] == 412
        stamp = json.loads(op.call(body='[{"scan": {"table": "t"}}, {"stamp": {}}, '
                                        '{"get": {"table": "t", "key": "k", "head": 0}}]')[1])['stamp']
        commit = json.dumps([{'check': {'unchanged': stamp}}, {'incr': {'table': 't', 'key': 'k'}}])
        assert [op.call(body=commit)[0] for _ in range(2)] == [200, 412]
    if op.id == 'batch':
        assert op.call(body=json.dumps([{'key': 'k', 'value': '1', 'version': '1' * 40}]))[0] == 412
    if op.id == 'multi_get':
        assert len(json.loads(op.call(headers=AS_JSON)[1])['records']) == 2
    if 'cursor' in op.query:
        assert send('PUT', '/v1/tables/t/records/k2')[0].status == 200
        cursor = json.loads(op.call(query={'consistent': 1, 'limit': 1}, headers=AS_JSON)[1])['next']
        assert [op.call(query={'consistent': 1, 'cursor': cursor}, headers=AS_JSON)[0] for _ in range(2)] == [200, 410]
    if 'token' in op.query:
        assert send('PUT', '/v1/tables/t/records/k2')[0].status == 200
        token = json.loads(op.call(query={'size': 1})[1])['next']
        assert [op.call(query={'token': token, 'prefix': prefix})[0] for prefix in 'kj'] == [200, 400]
    if 'watch' in op.id:
        op.call(**({'query': {'from': STALE_CURSOR}} if 'from' in op.query else {'body': STALE_CURSOR}))


def provoke_table_limit(option, status):
    assert send('PUT', '/v1/tables/t/records/stays')[0].status == 200
    subprocess.run(['zkctl', 'table', 'set', 't', option, '1'], check=True, capture_output=True)
    deadline = time.monotonic() + 120
    for op in OPERATIONS:
        query = {'timeout': '100ms', **({'dry_run': 1} if 'dry_run' in op.query else {})}
        while str(status) in op.description['responses'] and op.call(query=query)[0] != status:
            assert time.monotonic() < deadline, f'{op.id}: described, but never returned: {status}'
            time.sleep(0.05)
    subprocess.run(['zkctl', 'table', 'set', 't', option, '--default'], check=True, capture_output=True)
    while send('PUT', '/v1/tables/t/records/k')[0].status != 200:
        assert time.monotonic() < deadline


def provoke_timeouts():
    for op, connection in [(op, op.start(end='', body='')) for op in OPERATIONS]:
        op.check(connection)
    os.kill(SERVER_PID, signal.SIGSTOP)
    try:
        writes = [op for op in OPERATIONS if op.method != 'GET' and 'watch' not in op.id]
        for op, connection in [(op, op.start(query={'timeout': '1s'})) for op in writes]:
            op.check(connection)
    finally:
        os.kill(SERVER_PID, signal.SIGCONT)


def provoke_overload():
    while json.loads(send('GET', '/v1/health')[1])['connections'] > 1:
        time.sleep(0.05)
    idle = []
    while send('GET', '/v1/health')[0].status == 200:
        idle.extend(connect() for _ in range(8))
    idle.extend(connect() for _ in range(8))
    for op in OPERATIONS:
        op.call()


DOCUMENT = json.loads(send('GET', '/v1/openapi.json')[1])
with open('/usr/share/openapi-specification/schemas/v3.0/schema.yaml') as standard:
    jsonschema.validate(DOCUMENT, yaml.safe_load(standard))
PATHS = resolve(DOCUMENT['paths'])
OPERATIONS = [Operation(path, *item) for path, methods in PATHS.items() for item in methods.items()]
CURSOR = json.loads(receive(start('GET', '/v1/tables/t/watch?prefix=k'), 'GET', endless=True)[1])['cursor']

check_routes()
for operation in OPERATIONS:
    provoke_statuses(operation)
    if operation.uses_cluster:
        check_parameters(operation)
provoke_table_limit('max_bytes', 507)
provoke_table_limit('max_rate', 429)
provoke_timeouts()
provoke_overload()
for operation in OPERATIONS:
    # 502 needs a faulty server.
    missing = {int(status) for status in operation.description['responses']} - operation.seen - {502}
    assert not missing, f'{operation.id}: described, but never returned: {missing}'
print(len(OPERATIONS), 'operations agree')
