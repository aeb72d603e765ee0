// What no single run shows, read from the sources of the build: log events, old spellings, the client, Compose and the alerts.
import { existsSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import ts from 'typescript';
import { captures, daemons, readSources, source } from './build.mjs';

const programFolders = ['cli', 'common', 'dispatcher', 'gateway', 'portal', 'relay'];
const read = path => readFileSync(path, 'utf8');
const literals = text => captures(text, /"([^"]*)"/g);

function* programLines() {
  const c = readSources(programFolders, /\.c$/), tables = readSources(programFolders, /\.def$/);
  // An event's name comes before its fields. A housekeeping chore is logged under the name in its row.
  const events = captures(c, /\blog_(?:debug|info|warn|error|write)\(([^;]*?)(?:LOG_[A-Z]+\(|\);)/g).flatMap(literals);
  for (const event of [...events, ...captures(c, /\] = \{"(\w+)",\s+&sql_/g)]) yield `log-event ${event}`;
  for (const name of captures(c, /\b(?:getenv|variables_get)\("(\w+)"/g)) yield `variable read by name ${name}`;
  const plain = captures(c, /^(bool variables_has_plain\(.*?^\})/gms).flatMap(literals);
  for (const flag of captures(c, /\b(?:variables_read\(|(?:switch|egress)_read\(cli, )"([a-z-]+)"/g)) {
    const name = flag.toUpperCase().replaceAll('-', '_');
    yield `variable read by name ROWBELL_${name}`;
    if (plain.includes(flag)) yield `variable read by name ${name}`;
  }
  for (const key of captures(tables, /^SETTING\((\w+), \w+, FOR_(?:WEBHOOK|SENDERS|CONSUMERS)/gm)) yield `webhook-setting ${key}`;
  for (const [, name, labels] of tables.matchAll(/^METRIC\([^"]*"(\w+)",\s+"([\w,]*)"/gm)) yield `metric-labels ${name}{${labels}}`;
  for (const [, kind, row] of tables.matchAll(/^(RENAMED|FIXED|ABBREVIATED)\(([^)]*)\)/gm)) {
    yield `alias ${kind.toLowerCase()} ${literals(row).join(' ').replace(/ +/g, ' ').trim()}`;
  }
}

// A daemon's flag without a help works, though --help does not show it.
function* hiddenFlagLines() {
  const row = /^OPTION\(\w+, \w+, "([\w-]+)", (?:nullptr|"(.*)"), (?:nullptr|"(.*)"), nullptr\)$/gm;
  for (const daemon of daemons) {
    for (const [, flag, fallback, argument] of read(`${source}/${daemon.replace('rowbell-', '')}/config.def`).matchAll(row)) {
      yield `flag ${daemon} --${flag}${argument ? ' VALUE' : ''}`;
      for (const choice of argument?.includes('|') ? argument.split('|') : []) yield `choice ${daemon} --${flag} ${choice}`;
      if (fallback) yield `default ${daemon} --${flag} ${fallback}`;
      yield `variable ${daemon} ROWBELL_${flag.toUpperCase().replaceAll('-', '_')}`;
    }
  }
}

// The exported names of a module, with the members of its interfaces and the strings of its unions.
function* exportsOf(path) {
  for (const statement of ts.createSourceFile(path, read(path), ts.ScriptTarget.Latest).statements) {
    for (const { name } of statement.exportClause?.elements ?? []) yield name.text;
    if (!statement.modifiers?.some(modifier => modifier.kind === ts.SyntaxKind.ExportKeyword)) continue;
    for (const { name, members, type } of statement.declarationList?.declarations ?? [statement]) {
      yield name.text;
      for (const member of members ?? []) if (member.name) yield `${name.text}.${member.name.text}`;
      for (const { literal } of type?.types ?? []) if (literal?.text) yield `${name.text} "${literal.text}"`;
    }
  }
}

function* clientLines() {
  const manifest = [`${source}/client/package.json`, `${source}/package.json`].find(existsSync);
  const { name, exports } = JSON.parse(read(manifest));
  for (const [entry, files] of Object.entries(exports)) {
    for (const [kind, file] of [['javascript', files.default], ['typescript', files.types]]) {
      for (const exported of exportsOf(`${dirname(manifest)}/${file}`)) yield `${kind} ${name}${entry.slice(1)} ${exported}`;
    }
  }
}

function* pythonLines() {
  const folder = `${source}/python/rowbell`;
  if (!existsSync(folder)) return;
  for (const name of literals(read(`${folder}/__init__.py`).split('__all__')[1])) yield `python rowbell.${name}`;
  for (const module of ['middleware', 'operations', 'testing'].filter(name => existsSync(`${folder}/django/${name}.py`))) {
    const text = read(`${folder}/django/${module}.py`), [name] = literals(text.match(/^__all__.*/m)[0]);
    yield `python rowbell.django.${module}.${name}`;
    for (const method of captures(text, /^ {4}def (get_\w+)/gm)) yield `python rowbell.django.${module}.${name}.${method}`;
  }
  for (const [file, name, path] of [['job', 'Job', 'Job'], ['worker', 'Worker', 'Worker'], ['django/__init__', 'Worker', 'django.Worker']]) {
    const body = read(`${folder}/${file}.py`).split(`\nclass ${name}`)[1];
    for (const member of captures(body, /^ {4}(?:(?:async )?def | {4}self\.)?([a-z]\w*)(?:\(|: | = )/gm)) yield `python rowbell.${path}.${member}`;
  }
}

function* composeLines() {
  const text = read(`${source}/docker-compose.yml`);
  for (const [, kind, section] of text.matchAll(/^(service|volume)s:\n((?:[ #].*\n|\n)*)/gm)) {
    for (const name of captures(section, /^ {2}([\w-]+):/gm)) yield `compose ${kind} ${name}`;
  }
  for (const name of captures(text, /profiles: \[(.*)\]/g).flatMap(list => list.match(/[\w-]+/g))) yield `compose profile ${name}`;
  for (const [, name, value = ''] of text.matchAll(/(?<!\$)\$\{(\w+)(?::?-([^}]*))?/g)) yield `compose variable ${name}=${value}`;
}

// Alertmanager's routes and silences name them.
const alertLines = () => captures(read(`${source}/packaging/monitoring/alerts.yml`), /- alert: (\w+)/g).map(name => `alert ${name}`);

export const sourceLines = () =>
  [...programLines(), ...hiddenFlagLines(), ...clientLines(), ...pythonLines(), ...composeLines(), ...alertLines()];
