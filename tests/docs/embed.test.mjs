// embed.py numbers the named parameters of a statement, as docs/internals/developing.md says.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';

const EMBED = new URL('../../common/base/embed.py', import.meta.url).pathname;
const HEADER = '-- Parameters:\n--   @id   a description that mentions\n--         @other\n--   @ids\n';

function embed(files, ...command) {
  const cwd = mkdtempSync(`${tmpdir()}/embed-`);
  try {
    for (const [name, text] of Object.entries(files)) writeFileSync(`${cwd}/${name}.sql`, text);
    return spawnSync('python3', [EMBED, ...command, 'main.sql'], { cwd, encoding: 'utf8' });
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

test('embed.py numbers parameters as declared, also in fragments and in a list that is taken over', () => {
  const main = '-- Parameters: as in other.sql\n--   @last\nselect @last,\n\\ir part.sql\n';
  assert.equal(embed({ main, other: HEADER, part: '@ids::int[], @id, @id;' }, 'print').stdout, 'select $3,\n$2::int[], $1, $1\n');
});

test('embed.py leaves literals, comments and operators alone', () => {
  const text = String.raw`select 'it''s @id', e'\'@id', "@id", $q$ @id $q$, a @> b, a<@b, a@@b, /* @id */ -- @id's`;
  assert.equal(embed({ main: `${HEADER}${text}\n@id, '--', @ids` }, 'print').stdout, `${text}\n$1, '--', $2\n`);
});

for (const [body, message] of [
  ['select @id, @ids, @other', '@other is not declared under `-- Parameters:`'],
  ['--   @id\nselect @id, @ids', '@id is declared twice'],
  ['select @ids -- @id', '@id is declared but not used'],
  ['select @id, @ids, $3', '$3 needs a name under `-- Parameters:`'],
]) {
  test(`embed.py fails the build: ${message}`, () => {
    const { status, stderr } = embed({ main: HEADER + body }, 'statements', 'sql.c', 'sql.h');
    assert.deepEqual({ status, stderr }, { status: 1, stderr: `main.sql: ${message}\n` });
  });
}
