#!/usr/bin/env python3
"""Compiles files into C.

embed.py statements OUT.c OUT.h FILE.sql...   struct db_statement sql_<name> for each file, and <directory>_statements[], all of
                                              them and nullptr
embed.py files ARRAY OUT.c OUT.h FILE...      struct embedded_file ARRAY[]
embed.py print FILE.sql                       the statement as the server gets it, on standard output

Before the command come headers of constants. In an SQL file, :NAME stands for the value of `#define NAME`.

A statement declares its parameters in the order in which C passes them. @name then stands for $1, $2 and so on, also in
the files that it includes:

    -- Parameters:
    --   @subscription
    --   @rate          an optional description, whose further lines are indented more than the names

The line `-- Parameters: as in OTHER.sql` begins the list with that of a file in the same directory.
"""
import os
import re
import sys

CONSTANTS: dict[bytes, bytes] = {}
PARAMETER_LIST = re.compile(r"^-- Parameters:(?: as in (?P<other>\w+\.sql))?\n(?P<lines>(?:--   .*\n)*)", re.M)
# Only the last two alternatives are parameters. The others consume text in which @ means something else.
PARAMETER_USE = re.compile(r"""
      --[^\n]* | /\*.*?\*/
    | \b[eE]'(?:[^'\\]|\\.|'')*' | '[^']*' | "[^"]*"
    | (?P<dollar_quote>\$\w*\$).*?(?P=dollar_quote)
    | [<@^]@
    | (?P<numbered>\$\d+)
    | @(?P<name>[A-Za-z_]\w*)
""", re.S | re.X)


def c_string(data: bytes) -> str:
    lines = data.split(b"\n")
    out = []
    for number, line in enumerate(lines):
        if number < len(lines) - 1:
            line += b"\n"
        if not line:
            continue
        text = "".join(
            "\\n" if b == 10 else f"\\{chr(b)}" if b in b'"\\?' else chr(b) if 32 <= b < 127 else f"\\{b:03o}"
            for b in line
        )
        out.append(f'    "{text}"')
    return "\n".join(out) or '    ""'


def read_constants(headers: list[str]) -> dict[bytes, bytes]:
    constants = {}
    for header in headers:
        with open(header, "rb") as f:
            for name, value in re.findall(rb"^#define (\w+) (.+)$", f.read(), re.M):
                constants[name] = value.replace(b'"', b"'") if value.startswith(b'"') else b"%d" % int(value, 0)
    return constants


def read_file(path: str) -> bytes:
    def value(match: re.Match[bytes]) -> bytes:
        return CONSTANTS.get(match[1]) or sys.exit(f"{path}: no header of common/rules defines {match[1].decode()}")

    with open(path, "rb") as f:
        return re.sub(rb"(?<![:\w]):([A-Z]+_[A-Z_]+)\b", value, f.read()) if path.endswith(".sql") else f.read()


def read_statement(path):
    """Lines without comments, which are for people: the server would parse them at every call. psql's `\\ir FILE`
    includes a file from the same directory."""
    lines = []
    for line in read_file(path).split(b"\n"):
        if line.startswith(b"\\ir "):
            lines += read_statement(os.path.join(os.path.dirname(path), line[4:].strip().decode()))
        elif line.strip() and not line.lstrip().startswith(b"--"):
            lines.append(line)
    return lines


def declared_parameters(path: str) -> list[str]:
    names: list[str] = []
    for match in PARAMETER_LIST.finditer(read_file(path).decode()):
        if match["other"]:
            names += declared_parameters(os.path.join(os.path.dirname(path), match["other"]))
        for name in re.findall(r"^--   @(\w+)", match["lines"], re.M):
            if name in names:
                sys.exit(f"{path}: @{name} is declared twice")
            names.append(name)
    return names


def statement_text(path: str) -> bytes:
    """The statement with its parameters numbered."""
    names = declared_parameters(path)
    used: set[str] = set()

    def number(match: re.Match[str]) -> str:
        name = match["name"]
        if match["numbered"]:
            sys.exit(f"{path}: {match[0]} needs a name under `-- Parameters:`")
        if not name:
            return match[0]
        if name not in names:
            sys.exit(f"{path}: @{name} is not declared under `-- Parameters:`")
        used.add(name)
        return f"${names.index(name) + 1}"

    text = PARAMETER_USE.sub(number, b"\n".join(read_statement(path)).decode())
    for name in names:
        if name not in used:
            sys.exit(f"{path}: @{name} is declared but not used")
    return text.encode().strip().rstrip(b";")


def with_statements(path: str) -> bytes:
    """The file, in which a line `\\ir FILE.sql` is replaced by that statement of a program."""
    def statement(match: re.Match[bytes]) -> bytes:
        return statement_text(os.path.join(os.path.dirname(path), match[1].decode()))

    return re.sub(rb"^\\ir (\S+\.sql)$", statement, read_file(path), flags=re.M)


def statements(out_c, out_h, files):
    header = ['#pragma once', '#include "common/db/db_conn.h"', ""]
    source = [f'#include "{include_name(out_h)}"', ""]
    names = []
    # Use the first file: others may be in the checkout's own directory, whose name can be anything.
    directory = os.path.basename(os.path.dirname(os.path.dirname(os.path.abspath(files[0]))))
    for path in files:
        name = re.sub(r"\W", "_", os.path.splitext(os.path.basename(path))[0])
        names.append(f"sql_{name}")
        header.append(f"extern const struct db_statement sql_{name};")
        text = c_string(statement_text(path))
        source.append(f'const struct db_statement sql_{name} = {{\n    "{directory}_{name}",\n{text}}};\n')
    header.append(f"extern const struct db_statement *const {directory}_statements[];")
    source.append(f"const struct db_statement *const {directory}_statements[] = {{")
    source += [f"    &{statement}," for statement in names] + ["    nullptr,", "};"]
    write(out_h, header)
    write(out_c, source)


def files_array(array, out_c, out_h, files):
    write(out_h, [
        "#pragma once", "#include <stddef.h>", '#include "common/base/embedded_file.h"', "",
        f"extern const struct embedded_file {array}[];", f"extern const size_t {array}_count;",
    ])
    source = [f'#include "{include_name(out_h)}"', "", f"const struct embedded_file {array}[] = {{"]
    for path in files:
        data = read_file(path)
        source.append(f'    {{"{os.path.basename(path)}", {len(data)},\n{c_string(data)}}},')
    source += ["};", f"const size_t {array}_count = {len(files)};"]
    write(out_c, source)


def include_name(out_h):
    return os.path.basename(out_h)


def write(path, lines):
    with open(path, "w", encoding="ascii") as f:
        f.write("\n".join(lines) + "\n")


if __name__ == "__main__":
    first = next(i for i, word in enumerate(sys.argv) if word in ("statements", "files", "print"))
    CONSTANTS.update(read_constants(sys.argv[1:first]))
    command, *arguments = sys.argv[first:]
    if command == "statements":
        statements(arguments[0], arguments[1], arguments[2:])
    elif command == "print":
        sys.stdout.buffer.write(statement_text(arguments[0]) + b"\n")
    else:
        files_array(arguments[0], arguments[1], arguments[2], arguments[3:])
