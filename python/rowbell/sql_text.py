"""Finds the statements that end a transaction. The rules are those of client/worker_text.js."""

import re
from typing import Literal

Ending = Literal["commit", "rollback"]

KEYWORD = re.compile("commit|end|prepare|rollback|abort")
# A line comment, the start of a block comment, or something in quotes.
OPAQUE = re.compile(
    r"""--[^\n\r]*|/\*|(?<![\w$])e'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|(?<![\w$])(\$\w*\$).*?\1""", re.DOTALL
)
COMMENT_EDGE = re.compile(r"/\*|\*/")
FUNCTION_BODY = re.compile(r"\bbegin\s+atomic\b.*?;\s*end\b", re.DOTALL)
COMMIT = re.compile(r"(?:^|;)\s*(?:commit|end|prepare\s+transaction)\b")
ROLLBACK = re.compile(r"(?:^|;)\s*(?:rollback|abort)\b(?!\s+(?:work\s+|transaction\s+)?to\b)")


def _end_of_comment(text: str, start: int) -> int:
    depth = 0
    for edge in COMMENT_EDGE.finditer(text, start):
        depth += 1 if edge[0] == "/*" else -1
        if depth == 0:
            return edge.end()
    return len(text)


def ending_in(statements: str) -> Ending | None:
    """The server itself refuses the commit of a procedure or a DO block inside a transaction."""
    text = statements.lower()
    if not KEYWORD.search(text):
        return None
    parts, position = [], 0
    while opaque := OPAQUE.search(text, position):
        start, end = opaque.span()
        parts.append(text[position:start])
        position = _end_of_comment(text, start) if opaque[0] == "/*" else end
    code = FUNCTION_BODY.sub("", " ".join([*parts, text[position:]]))
    return "commit" if COMMIT.search(code) else "rollback" if ROLLBACK.search(code) else None
