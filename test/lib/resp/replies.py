"""Normalisers for differential.py. Each takes a command and its reply, and removes what Redis leaves unspecified."""


class Near:
    """A number that equals those within `margin` of it."""

    def __init__(self, value, margin):
        self.value, self.margin = value, margin

    def __eq__(self, other):
        return isinstance(other, Near) and abs(self.value - other.value) <= self.margin

    def __repr__(self):
        return f"about {self.value}"


def shape(command, reply):
    """Keeps only types, lengths, nulls and errors."""
    kind, content = reply
    if isinstance(content, list):
        return kind, [shape(command, item) for item in content]
    return reply if kind == "-" or content is None else kind


def unordered(_, reply):
    kind, content = reply
    return (kind, sorted(content, key=repr)) if isinstance(content, list) else reply


def unordered_pairs(_, reply):
    kind, content = reply
    return (kind, sorted(zip(content[::2], content[1::2]))) if isinstance(content, list) else reply


def scan_page(elements):
    """The normaliser of a cursor and a page, given that of the page."""
    return lambda command, reply: (reply[1][0], elements(command, reply[1][1])) if reply[0] == "*" else reply
