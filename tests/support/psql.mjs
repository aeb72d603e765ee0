// Statements for PostgreSQL, in sessions that stay open. A new session must compile and plan each function again, which
// costs many times as much as the statement.
import { execFileSync, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { closeSync, ftruncateSync, mkdtempSync, openSync, readFileSync, readSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';

const MARK = randomUUID();
// DISCARD ALL, but for the plans. A needless ROLLBACK would count in the database's statistics.
const RESET = `\\set is_idle false
  select pg_catalog.now() = pg_catalog.statement_timestamp() as is_idle \\gset
  \\if :is_idle \\else
    rollback;
  \\endif
  close all\\; set session authorization default\\; reset role\\; reset all\\; deallocate all\\; unlisten *\\;
  discard temp\\; discard sequences\\; select pg_catalog.pg_advisory_unlock_all();
  \\echo :ERROR`;
// What ALTER ROLE and ALTER DATABASE have set. Only a new session gets these.
const DEFAULTS = 'select s from pg_catalog.pg_db_role_setting s order by s.setdatabase, s.setrole;';

/** For each URL. */
const sessions = new Map();

function open(url) {
  // Named pipes, because Node can wait for them without its event loop.
  const folder = mkdtempSync(`${tmpdir()}/rowbell-psql-`);
  execFileSync('mkfifo', ['input', 'output'], { cwd: folder });
  const messages = openSync(`${folder}/messages`, 'a+');
  spawn('sh', ['-c', 'PGAPPNAME=test exec psql -qXAt "$0" <"$1/input" >"$1/output"', url, folder], { stdio: ['ignore', 'ignore', messages] }).unref();
  const session = { input: openSync(`${folder}/input`, 'w'), output: openSync(`${folder}/output`, 'r'), messages };
  rmSync(folder, { recursive: true });
  sessions.set(url, session);
  return session;
}

function close(url) {
  const { input, output, messages } = sessions.get(url);
  sessions.delete(url);
  closeSync(input);
  readFileSync(output); // until psql has ended
  [output, messages].forEach(file => closeSync(file));
}

// Returns what psql prints for a script, or undefined if it has lost its session.
function ask({ input, output }, script) {
  try {
    writeFileSync(input, `${script}\n\\echo ${MARK}\n`);
  } catch (error) {
    if (error.code !== 'EPIPE') throw error;
  }
  const end = `${MARK}\n`, parts = [];
  for (let tail = ''; tail !== end; ) {
    const part = Buffer.allocUnsafe(65536), length = readSync(output, part);
    if (length === 0) return undefined;
    parts.push(part.subarray(0, length));
    tail = (tail + part.toString('latin1', Math.max(0, length - end.length), length)).slice(-end.length);
  }
  return Buffer.concat(parts).toString().slice(0, -end.length);
}

function sessionFor(url) {
  const kept = sessions.get(url);
  if (kept && ask(kept, DEFAULTS) === kept.defaults) return kept;
  if (kept) close(url);
  const session = open(url);
  return Object.assign(session, { defaults: ask(session, DEFAULTS) });
}

/** Returns what `psql -qAt -c SQL` prints, or throws its messages. The session is reset after each call. */
export function psql(url, sql) {
  // A session reports its statistics when it ends, and until then counts them in each of its transactions.
  if (/\bpg_stat_(?!activity)/.test(sql)) [...sessions.keys()].forEach(close);
  // These commands need the database for themselves, or would count our other sessions.
  if (/\b((create|alter|drop) database|pg_stat_activity)\b/i.test(sql)) {
    [...sessions.keys()].filter(other => other !== url).forEach(close);
  }
  const session = sessionFor(url);
  const text = sql.replace(/[\\']/g, '$&$&').replaceAll('\n', '\\n').replaceAll('\r', '\\r');
  const answer = ask(session, `\\set text '${text}'\nselect :'text' \\gexec\n\\echo :ERROR`);
  const stderr = readFileSync(`/proc/self/fd/${session.messages}`, 'utf8');
  if (answer === undefined || !ask(session, RESET)?.endsWith('false\n')) close(url);
  else ftruncateSync(session.messages);
  if (!answer?.endsWith('false\n')) throw Object.assign(new Error(`${sql}\n${stderr}`), { stderr });
  process.stderr.write(stderr);
  return answer.slice(0, -'false\n'.length).trim();
}
