#!/usr/bin/python3
"""Writes a C++ program that uses the public declarations in the headers of the given commits.

Usage: header_uses.py COMMIT[+cmd]... >uses.cc

It reads the headers in lib, and with +cmd also those of the programs. Internal headers (see lib/README.md) are skipped.

Each use is one line that ends with "// COMMIT NAME": the first commit with that form of the declaration, and its name
within namespace cantle. The program
  - calls each function and constructor, with and without its default arguments, and converts the result;
  - names each type, constant, enumerator, field and template;
  - initializes each aggregate by position;
  - implements each interface with the methods that it had.
Members of class templates and the parameters of function templates are not checked.
"""
import contextlib
import functools
import os
import pathlib
import re
import subprocess
import sys
import tempfile

from clang.cindex import AccessSpecifier, AvailabilityKind, CursorKind, Diagnostic, Index, TypeKind

CLASSES = (CursorKind.CLASS_DECL, CursorKind.STRUCT_DECL, CursorKind.UNION_DECL)
TYPES = CLASSES + (CursorKind.ENUM_DECL, CursorKind.TYPE_ALIAS_DECL, CursorKind.TYPEDEF_DECL)
TEMPLATES = (CursorKind.CLASS_TEMPLATE, CursorKind.TYPE_ALIAS_TEMPLATE_DECL, CursorKind.FUNCTION_TEMPLATE)
FUNCTIONS = (CursorKind.FUNCTION_DECL, CursorKind.CXX_METHOD, CursorKind.CONSTRUCTOR, CursorKind.CONVERSION_FUNCTION)
IMMOVABLE = re.compile(r'atomic|(io::Loop|PageCache)$')


def children(cursor, *kinds):
    for child in cursor.get_children():
        with contextlib.suppress(ValueError):  # the bindings lack some kinds of C++20
            if child.kind in kinds or not kinds:
                yield child


def public(cursor):
    return cursor.access_specifier not in (AccessSpecifier.PRIVATE, AccessSpecifier.PROTECTED)


@functools.cache
def file_bytes(path):
    return pathlib.Path(path).read_bytes()


def source(start, end):
    return file_bytes(start.file.name)[start.offset:end.offset].decode()


class PrivateType(Exception):
    """The declaration needs a type that callers cannot name."""


class Scope:
    """A namespace or class. In the code of a use, @ stands for a unique name."""

    def __init__(self, cursor, outer=None):
        self.cursor = cursor
        self.is_class = cursor.kind in CLASSES
        prefix = outer.name if outer else ''
        self.name = f'::{cursor.type.spelling}' if self.is_class else f'{prefix}::{cursor.spelling}'
        self.namespace = outer.namespace if self.is_class else self.name
        self.nested = dict(outer.nested) if self.is_class else {}
        if self.is_class:
            for base in children(cursor, CursorKind.CXX_BASE_SPECIFIER):
                self.nested |= Scope(base.type.get_canonical().get_declaration(), outer).nested
            for member in children(cursor, *TYPES, *TEMPLATES[:2], CursorKind.VAR_DECL):
                self.nested[member.spelling] = f'{self.name}::{member.spelling}' if public(member) else None

    def spell(self, type_):
        """Keeps aliases, as a caller would: a variant behind an alias may gain alternatives."""
        hidden = any(self.nested.get(word, word) is None for word in re.findall(r'\w+', type_.spelling))
        if hidden or not public(type_.get_pointee().get_declaration()):
            raise PrivateType
        text = re.sub(r'(?<![\w:])\w+', lambda word: self.nested.get(word[0], word[0]), type_.spelling)
        return f'::Spelled<{text}>'

    def arguments(self, cursors):
        types = [self.spell(cursor.type) for cursor in cursors]
        values = ', '.join(f'decltype(a{i})(a{i})' for i in range(len(types)))
        return [f'{t}&& a{i}' for i, t in enumerate(types)], values

    def calls(self, function):
        constructor = function.kind == CursorKind.CONSTRUCTOR
        if function.availability == AvailabilityKind.NOT_AVAILABLE or constructor and self.cursor.is_abstract_record():
            return
        everything = list(function.get_arguments())
        required = [a for a in everything if '=' not in source(a.extent.start, a.extent.end)]
        deduced = re.search(r'\bauto\b', source(function.extent.start, function.location))
        for given in [everything] + [required] * (len(required) < len(everything)):
            parameters, values = self.arguments(given)
            call = f'{self.name}::{function.spelling}({values})'
            if constructor:
                call = f'new {self.name}({values})'
            elif function.kind == CursorKind.FUNCTION_DECL and self.is_class:
                call = f'{function.spelling}({values})'
            elif self.is_class and not function.is_static_method():
                reference = '&&' if function.type.get_ref_qualifier().name == 'RVALUE' else '&'
                parameters.append(f'{"const " * function.is_const_method()}{self.name}{reference} self')
                call = f'decltype(self)(self).{function.spelling}({values})'
            if function.result_type.kind == TypeKind.VOID or deduced:
                yield f'void @({", ".join(parameters)}) {{ (void){call}; }}'
            else:
                yield f'{self.spell(function.result_type)} @({", ".join(parameters)}) {{ return {call}; }}'

    def construction(self):
        fields = list(children(self.cursor, CursorKind.FIELD_DECL))
        virtual = [m for m in children(self.cursor, CursorKind.CXX_METHOD) if m.is_virtual_method()]
        if any(children(self.cursor, CursorKind.CXX_BASE_SPECIFIER)):
            return
        if virtual:
            methods = ' '.join(
                f'{self.spell(m.result_type)} {m.spelling}({", ".join(self.spell(a.type) for a in m.get_arguments())})'
                f'{" const" * m.is_const_method()} override;' for m in virtual)
            yield f'struct @ : {self.name} {{ {methods} }}; static_assert(!std::is_abstract_v<@>);'
        elif not any(children(self.cursor, CursorKind.CONSTRUCTOR)) and all(map(public, fields)):
            copyable = not any(IMMOVABLE.search(f.type.spelling) or f.type.kind == TypeKind.CONSTANTARRAY
                               for f in fields)
            if fields and copyable:
                parameters, values = self.arguments(fields)
                yield f'auto @({", ".join(parameters)}) -> decltype(void({self.name}{{{values}}}));'

    def code(self, member):
        name = f'{self.name}::{member.spelling}'
        if member.kind in FUNCTIONS:
            yield from self.calls(member)
        elif member.kind == CursorKind.FIELD_DECL:
            yield f'static_assert(std::is_same_v<decltype({name}), {self.spell(member.type)}>);'
        elif member.kind == CursorKind.VAR_DECL:
            yield f'auto* @ = &{name};'
        elif member.kind in TYPES and member.is_definition():
            yield f'using @ = {name};'
            for value in children(member, CursorKind.ENUM_CONSTANT_DECL):
                yield f'auto @ = {name}::{value.spelling};'
        elif member.kind == CursorKind.CXX_BASE_SPECIFIER:
            yield f'static_assert(std::is_base_of_v<{self.spell(member.type)}, {self.name}>);'
        elif member.kind in TEMPLATES and not self.is_class:
            yield f'namespace @ {{ using {name}; }}'
        elif member.kind in TEMPLATES and not any(children(self.cursor, CursorKind.CXX_FINAL_ATTR)):
            yield f'struct @ : {self.name} {{ using {name}; }};'

    def lines(self, name, codes):
        with contextlib.suppress(PrivateType):
            for code in codes:
                yield f'namespace {self.namespace[2:]} {{ {code} }}', name.removeprefix('::cantle::')

    def uses(self):
        if self.is_class:
            yield from self.lines(self.name + '{}', self.construction())
        for member in filter(public, children(self.cursor)):
            if member.kind == CursorKind.FRIEND_DECL:
                for friend in children(member, CursorKind.FUNCTION_DECL):
                    yield from self.lines(f'{self.name}::{friend.spelling}', self.calls(friend))
            if member.spelling[:1] in ('', '<') or member.kind in CLASSES and '<' in member.displayname:
                continue  # unnamed, a deduction guide or a specialization
            parent = member.semantic_parent
            if self.is_class or parent is None or parent.kind == CursorKind.NAMESPACE:
                yield from self.lines(f'{self.name}::{member.spelling}', self.code(member))
            if member.kind == CursorKind.NAMESPACE or member.kind in CLASSES and member.is_definition():
                yield from Scope(member, self).uses()


def internal_headers(commit):
    """Those added outside lib/api after release 0.6.0."""
    command = ['git', 'diff', '--name-only', '--diff-filter=A', f'{os.environ["RELEASE_060"]}...{commit}', '--', '*.h']
    return subprocess.check_output([*command, ':!lib/api'], text=True).split()


def read_release(commit, folders):
    """Returns the #include lines and the uses."""
    with tempfile.TemporaryDirectory() as tree:
        archive = subprocess.check_output(['git', 'archive', commit, 'lib', *folders])
        subprocess.run(['tar', '-xC', tree], input=archive, check=True)
        headers = set(pathlib.Path(tree).rglob('*.h')) - {pathlib.Path(tree, name) for name in internal_headers(commit)}
        includes = sorted(f'#include "{path.relative_to(tree)}"' for path in headers)
        flags = ['-std=c++20', '-DMSGPACK_NO_BOOST', f'-I{tree}', f'-I{tree}/lib/api', '-I/usr/include/lua5.1']
        unit = Index.create().parse(f'{tree}/all.cc', flags, [(f'{tree}/all.cc', '\n'.join(includes))])
        errors = [str(d) for d in unit.diagnostics if d.severity >= Diagnostic.Error]
        if errors:
            sys.exit(f'cannot parse the headers of {commit}:\n' + '\n'.join(errors))
        namespaces = [n for n in children(unit.cursor, CursorKind.NAMESPACE)
                      if n.spelling == 'cantle' and pathlib.Path(n.location.file.name) in headers]
        return includes, [line for namespace in namespaces for line in Scope(namespace).uses()]


def main():
    includes, uses = set(), {}
    for commit, *folders in (argument.split('+') for argument in sys.argv[1:]):
        headers, found = read_release(commit, folders)
        includes.update(headers)
        for code, name in found:
            uses.setdefault(code, f'{commit} {name}')
    print(*sorted(includes), 'template <class T> using Spelled = T;', 'int main() {}', sep='\n')
    for number, (code, label) in enumerate(uses.items()):
        print(f'{code.replace("@", f"use_{number}")}  // {label}')


if __name__ == '__main__':
    main()
