#!/usr/bin/python3
"""Reports the functions, types, members and constants of lib and cmd that no program reaches.

The search starts at each main(), libcantle's installed headers and the Python module's exports, and follows names.
A name refers to every declaration of that name that the file includes, so code with a common name, such as size(),
can be missed. A member that is only initialized or assigned counts as unused. unused.allow lists the exceptions.
"""
import fnmatch
import functools
import re
import subprocess
import sys
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from pathlib import Path

ALLOW = Path("test/lint/unused.allow")
PUBLIC = ("lib/api/cantle/", "lib/api/cantle.h")
# PyInit_ and Exports are the Python module's. Lua calls new_lua_string.
ENTRY_POINT = re.compile(r"main|cantle_\w*|PyInit_\w+|k\w+Exports|new_lua_string")
NOT_CODE = re.compile(r'''//.*|/\*(?s:.*?)\*/|R"(\w*)\((?s:.*?)\)\1"|'''
                      r'''"(?:[^"\\\n]|\\.)*"|(?<![0-9])'(?:[^'\\]|\\.)+?\'''')
WORD = re.compile(r"(\.|->|::)?\b([A-Za-z_]\w*)( [-+|]?= |[(<])?")
INCREMENT = re.compile(r"(^ *|\) )(?:\+\+([\w.>-]+)|([\w.>-]+)\+\+);", re.MULTILINE)
# Assigning to a member of another type can have an effect: it may hold a lock or a thread.
PLAIN_TYPE = re.compile(r" *(const )?(bool|u?int\d*(_t)?|size_t|double|std::string|base::(Duration|Instant)|[\w:]+&) ")
CLASS_NAME = re.compile(r"[A-Z]|cantle_")  # other scopes are namespaces
TYPES = ("class", "struct", "union", "enum", "typedef")


@dataclass(eq=False)
class Symbol:
    """All the declarations of one name in one scope, overloads included."""
    name: str
    scope: str
    kind: str
    places: list[tuple[str, int]] = field(default_factory=list)
    uses: set[tuple[str, str, str]] = field(default_factory=set)  # file, name and form; see use_form
    parent: "Symbol | None" = None
    plain: bool = False
    virtual: bool = False
    overrides: bool = False

    @property
    def label(self) -> str:
        return f"{self.scope}::{self.name}" if self.scope else self.name


@functools.cache
def text(file: str) -> str:
    return Path(file).read_text()


@functools.cache
def code(file: str) -> list[str]:
    """The file's lines without comments and literals, and with each `++x;` written as an assignment."""
    stripped = NOT_CODE.sub(lambda match: "\n" * match[0].count("\n"), text(file))
    return (INCREMENT.sub(r"\1\2\3 += 1;", stripped) if "++" in stripped else stripped).split("\n")


@functools.cache
def included(file: str) -> frozenset[str]:
    names = re.findall(r'^#include ["<](.+)[">]', text(file), re.MULTILINE)
    paths = [path for name in names for path in (name, f"lib/api/{name}") if Path(path).is_file()]
    return frozenset([file]).union(*map(included, paths))


@functools.cache
def has_templates(file: str) -> bool:
    return file.endswith(".h") and bool(re.search(r"template <|auto&|#define", text(file)))


def sources(*folders: str) -> list[str]:
    files = subprocess.check_output(["git", "ls-files", "-co", "--exclude-standard", *folders], text=True).split()
    return [file for file in files if file.endswith((".h", ".cc")) and Path(file).exists()]


def use_form(before: str, after: str) -> str:
    if "=" in after:
        return "assignment"
    if before == "::":
        return "qualified"
    if after:
        return "call"
    return "member" if before else "plain"


def read_symbols(files: list[str], root: Symbol) -> list[Symbol]:
    """Returns the symbols with the names that each uses. `root` gets the uses that belong to no symbol."""
    tags = subprocess.check_output(
        ["ctags-universal", "--quiet", "--options=NONE", "--language-force=c++", "--kinds-c++=+px-dn", "--sort=no",
         "-x", "--fields=+e", "--_xformat=%F|%n|%e|%K|%s|%N", "-I", "CANTLE_FIELDS+", *files], text=True)
    symbols: dict[tuple[str, ...], Symbol] = {}
    owners = {file: [[root]] * (len(code(file)) + 1) for file in files}
    declared: Counter[tuple[str, int, str]] = Counter()
    body_end: dict[str, int] = {}
    for file, start, end, kind, scope, name in (row.split("|", 5) for row in tags.splitlines()):
        first, last = int(start), int(end or start)
        if "__anon" in name or first < body_end.get(file, 0):
            continue  # lambdas and local types belong to their function
        if kind == "function":
            body_end[file] = last
        declared[file, first, name] += 1
        parts = [part for part in scope.split("::") if part and not part.startswith("__anon")]
        if parts and name.lstrip("~") == parts[-1] or name.startswith("operator "):
            if not parts or not CLASS_NAME.match(parts[-1]):
                continue
            name, kind = parts.pop(), "class"  # constructors and operators belong to their class
        classes = "::".join(part for part in parts if CLASS_NAME.match(part))
        if kind in ("function", "prototype"):
            kind = "method" if classes else "function"
        key = (file if "__anon" in scope else "", *file.split("/")[:2] * file.startswith("cmd/"), *parts, name)
        symbol = symbols.setdefault(key, Symbol(name, classes, kind))
        symbol.places.append((file, first))
        head = " ".join(code(file)[first - 1:last]).split("{")[0] if kind == "method" else ""
        if kind == "enumerator" and parts:
            symbol.uses.add((file, parts[-1], "plain"))
        symbol.plain |= kind == "member" and bool(PLAIN_TYPE.match(code(file)[first - 1]))
        symbol.virtual |= "virtual " in head
        symbol.overrides |= bool(re.search(r" (override|final)\b", head))
        lines = owners[file]
        for line in range(first, last + 1):
            shares_line = line == first and any(other.places[-1:] == [(file, line)] for other in lines[line])
            lines[line] = lines[line] + [symbol] if shares_line else [symbol]
    for key, symbol in symbols.items():
        if symbol.kind in ("method", "member"):
            symbol.parent = symbols.get(key[:-1])
    names = {symbol.name for symbol in symbols.values()}
    for file in files:
        for number, source in enumerate(code(file), 1):
            for before, name, after in WORD.findall(source):
                if name not in names:
                    continue
                if declared.get((file, number, name)):
                    declared[file, number, name] -= 1
                    continue
                for owner in owners[file][number]:
                    owner.uses.add((file, name, use_form(before, after)))
    return list(symbols.values())


def refers_to(user: Symbol, file: str, form: str, symbol: Symbol) -> bool:
    if symbol.plain and form in ("assignment", "call"):  # a constructor's initializer looks like a call
        return False
    called = form in ("call", "qualified")
    if symbol.kind == "method" and not called and (form != "plain" or not user.label.startswith(symbol.scope)):
        return False
    if symbol.kind == "member" and form == "plain" and not user.scope and user.kind not in TYPES:
        return False
    if has_templates(file) and symbol.kind not in TYPES and (symbol.scope or called):
        return True  # a template can use what it does not include
    # A header can declare a type that its source file defines.
    return any(place in included(file) or place[:-2] == file[:-1] for place, _ in symbol.places)


def unreached(symbols: list[Symbol], roots: list[Symbol]) -> list[Symbol]:
    waiting = defaultdict(list)
    for symbol in symbols:
        waiting[symbol.name].append(symbol)
    reached, pending = set(roots), list(roots)
    deferred = defaultdict(list)  # members whose class has not been reached yet
    while pending:
        user = pending.pop()
        if user.parent and user.parent not in reached:
            deferred[user.parent].append(user)
            continue
        pending += deferred.pop(user, [])
        found = [symbol for file, name, form in user.uses for symbol in waiting.get(name, ())
                 if symbol not in reached and refers_to(user, file, form, symbol)]
        if user.virtual:
            found += [symbol for symbol in waiting[user.name] if symbol.overrides and symbol not in reached]
        reached.update(found)
        pending += set(found)
    return [symbol for symbol in symbols if symbol not in reached and (not symbol.parent or symbol.parent in reached)]


def main() -> int:
    root = Symbol("", "", "class")
    symbols = read_symbols(sources("lib", "cmd"), root)
    virtuals = {symbol.name for symbol in symbols if symbol.virtual}
    roots = [root] + [symbol for symbol in symbols
                      if ENTRY_POINT.fullmatch(symbol.name)
                      or any(file.startswith(PUBLIC) for file, _ in symbol.places)
                      or symbol.overrides and symbol.name not in virtuals]  # another library calls these
    unused = unreached(symbols, roots)
    problems = []
    for number, line in enumerate(ALLOW.read_text().splitlines(), 1):
        for pattern in line.split("#")[0].split():
            allowed = [symbol for symbol in unused if fnmatch.fnmatchcase(symbol.label, pattern)]
            roots += allowed
            if not allowed:
                problems.append(f"{ALLOW}:{number}: {pattern} matches no unused code; remove it from the list")
    for symbol in unreached(symbols, roots):
        file, number = min(symbol.places, key=lambda place: place[0].endswith(".cc"))
        problems.append(f"{file}:{number}: no program uses the {symbol.kind} {symbol.label}")
    if problems:
        print(*sorted(problems), f"Delete unused code, move it to the tests, or list it with a reason in {ALLOW}.",
              sep="\n")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
