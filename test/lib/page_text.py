#!/usr/bin/python3
"""Prints the text of the status page on stdin, one row per line. Fails if it could run a script or load a resource."""
import html.parser
import sys

BLOCKS = set("title h1 h2 p li dd tr summary".split())
ELEMENTS = BLOCKS | set("""html head meta style body header main section div span b code ul dl dt details
                           table thead tbody th td""".split())
ATTRIBUTES = set("lang charset name content http-equiv class title open aria-hidden".split())


class Page(html.parser.HTMLParser):
    def handle_starttag(self, tag, attrs):
        if tag not in ELEMENTS or not ATTRIBUTES.issuperset(dict(attrs)):
            sys.exit(f"unexpected markup: {self.get_starttag_text()}")

    def handle_endtag(self, tag):
        print(end="\n" if tag in BLOCKS else "|" if tag in ("td", "th", "dt") else "")

    def handle_data(self, data):
        if self.lasttag != "style":
            print(data, end="")
        elif "url(" in data or "@import" in data:
            sys.exit("the style sheet loads a resource")


Page().feed(sys.stdin.read())
