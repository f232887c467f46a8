"""guide.py PAGE: runs the Python examples of a manual page against the cluster in the environment.

The comment `.\\" python` precedes a part of one program, and `.\\" output` what that part prints. `.\\" pytest`
precedes a test file, which is skipped if pytest is not installed. `.\\" shell` precedes commands that must succeed.
"""
import contextlib
import importlib.util
import io
import pathlib
import re
import subprocess
import sys
import tempfile


def examples(page):
    blocks = re.findall(r'^\.\\" (python|output|pytest|shell)\n\.Bd -literal.*?\n(.*?)^\.Ed$', page, re.M | re.S)
    return [(kind, text.replace("\\&", "").replace("\\e", "\\")) for kind, text in blocks]


def run_pytest(source):
    if not importlib.util.find_spec("pytest"):
        return print("skipped the pytest example: pytest is not installed")
    with tempfile.TemporaryDirectory() as directory:
        pathlib.Path(directory, "test_guide.py").write_text(source)
        subprocess.run([sys.executable, "-m", "pytest", "-q"], cwd=directory, check=True)


def main(path):
    blocks, variables = examples(pathlib.Path(path).read_text()), {"__name__": "guide"}
    assert blocks, f"{path} has no examples"
    for (kind, source), (next_kind, next_text) in zip(blocks, blocks[1:] + [("", "")]):
        if kind == "pytest":
            run_pytest(source)
        if kind == "shell":
            subprocess.run(["bash", "-euc", source], check=True)
        if kind == "python":
            with contextlib.redirect_stdout(io.StringIO()) as printed:
                exec(compile(source, "example that starts with " + source.splitlines()[0], "exec"), variables)
            expected = next_text if next_kind == "output" else ""
            assert printed.getvalue() == expected, f"this example:\n{source}printed:\n{printed.getvalue()}"
    print(sum(kind != "output" for kind, _ in blocks), "examples: ok")


if __name__ == "__main__":
    main(sys.argv[1])
