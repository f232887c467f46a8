#!/usr/bin/python3
"""ignored_failures.py FILE...: finds checks in Bats tests and their helpers that cannot fail the test.

Bats relies on `set -e`, which ignores a failure on the left of &&, after !, and anywhere in a function that runs as a
condition, in $(...), or under `run` or `wait_for`. Such a check counts only as the last command of its function.
"""
import json
import re
import subprocess
import sys

CHECK = re.compile(r"\[|\(\(|(test|cmp|diff|assert\w*|refute\w*|wait_for) |(.*\| *)?(grep -\w*q|jq -\w*e)", re.DOTALL)
JUMP = re.compile(r"(return|exit|continue|break|skip|false)\b")


class Script:
    def __init__(self, path):
        self.path = path
        with open(path, "rb") as file:
            self.source = file.read()
        self.conditions = set()  # words that name a command whose failures `set -e` ignores
        self.early_checks = []  # (function, statement)
        self.problems = []
        tree = json.loads(subprocess.check_output(["shfmt", "-ln", "bats", "--to-json"], input=self.source))
        self.block(tree.get("Stmts", []), False, False, None)

    def text(self, node):
        return self.source[node["Pos"]["Offset"]:node["End"]["Offset"]].decode()

    def report(self, node, message):
        self.problems.append(f"{self.path}:{node['Pos']['Line']}: {message}")

    def block(self, statements, used, tested, function):
        for statement in statements:
            self.statement(statement, used and statement is statements[-1], tested, function)

    def statement(self, node, used, tested, function):
        """used: something looks at the exit status. tested: the statement is part of a condition."""
        command = node.get("Cmd", {})
        kind = command.get("Type")
        used = used or node.get("Background", False)
        tested = tested or node.get("Negated", False)
        if node.get("Negated") and not used:
            self.report(node, "the result of ! is ignored; use run ! or run -N")
        operator = self.source[command["OpPos"]["Offset"]:][:2] if kind == "BinaryCmd" else None
        if operator in (b"&&", b"||"):
            if operator == b"&&" and not used and not JUMP.match(self.text(command["Y"])):
                self.report(node, "a failure on the left of && is ignored; write one command per line, or add || false")
            self.statement(command["X"], True, True, function)
            self.statement(command["Y"], used, tested, function)
        elif kind in ("FuncDecl", "TestDecl"):
            self.statement(command["Body"], True, False, command.get("Name", {}).get("Value"))
        elif kind in ("Block", "Subshell"):
            self.block(command.get("Stmts", []), used or kind == "Subshell", tested, function)
        elif kind in ("IfClause", "WhileClause", "ForClause"):
            while command:
                self.block(command.get("Cond", []), True, True, function)
                self.block(command.get("Then", []), used, tested, function)
                self.block(command.get("Do", []), False, tested, function)
                command = command.get("Else")
        elif kind == "CaseClause":
            for item in command["Items"]:
                self.block(item.get("Stmts", []), used, tested, function)
        elif command:
            text = self.text(command)
            if not used and CHECK.match(text):
                self.early_checks.append((function, node))
            self.conditions.update(re.findall(r"(?:\$\(|^wait_for \S+ |^run (?:[-!]\S* )*)(\w+)", text))
            if tested:
                self.conditions.add(text.split()[0])


def main():
    scripts = [Script(path) for path in sys.argv[1:]]
    everywhere = set().union(*(script.conditions for script in scripts))
    for script in scripts:
        for function, node in script.early_checks:
            if function in (script.conditions if script.path.endswith(".bats") else everywhere):
                script.report(node, f"{function} runs without set -e, so this check is ignored; add || return")
    return "\n".join(problem for script in scripts for problem in script.problems) or 0


if __name__ == "__main__":
    sys.exit(main())
