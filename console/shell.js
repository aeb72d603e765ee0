// Converts between a call { command, args, options } and the line that a person would type.

const quoted = (word) => (/^[\w./:,@%+=-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`);

export function commandLine({ command, args = [], options = {} }) {
  const flags = Object.entries(options).flatMap(([name, values]) =>
    [values].flat().map((value) => (value === true ? `--${name}` : `--${name}=${quoted(value)}`)));
  return ["rowbell", command, ...args.map(String).map(quoted), ...flags].join(" ");
}

// Returns the call for the arguments of `rowbell`, or null if `commands` (rows of POST /commands) do not allow it.
export function parseWords(argv, commands) {
  const row = commands.find(({ command }) => command.split(" ").every((word, i) => word === argv[i]));
  if (!row) return null;
  const allowed = row.options.split(" ");
  const words = argv.slice(row.command.split(" ").length);
  const call = { command: row.command, args: [], options: {} };
  while (words.length > 0) {
    const word = words.shift();
    const name = word.slice(2);
    if (!word.startsWith("--")) call.args.push(word);
    else if (allowed.includes(name)) call.options[name] = true;
    else if (allowed.includes(`${name}=`) && words.length > 0) (call.options[name] ??= []).push(words.shift());
    else return null;
  }
  return call;
}
