// Random templates, each with the body that it must give. The expected body is built as a tree, so it shares no method
// with the parser, which splits the template's text.
/** @typedef {import('../../../support/dice.mjs').Dice} Dice */
/** @typedef {{ template: unknown, body: unknown }} Pair */

const DATA = {
  text: 'a "b" \\ <!channel> & {{id}} %s \n\u001f é😀', number: 1.5, yes: true, none: null, list: [1, { in: 'x"' }],
  'a b.c': 'odd', é: '\\', at: '1969-12-31T23:59:58.7506+00:00', empty: '', 'two words': [2],
};
export const ENVELOPE = { id: 'e1', data: DATA };
const SLACK = 'a "b" \\ &lt;!channel&gt; &amp; {{id}} %s \n\u001f é😀';
// What is between the braces, its value, and its text if that is not the value's.
/** @type {[string, unknown, string?][]} */
const PLACEHOLDERS = [
  ['id', 'e1'], ['data.text', DATA.text], [' data.text | slack ', SLACK], ['data.number', 1.5], ['data.yes', true],
  ['data.number|text', '1.5'], ['data.none', null, ''], ['data.none|slack', null, ''], ['data.none|unix', null, ''],
  ['data.no.such', null, ''], ['data.list', DATA.list, '[1,{"in":"x\\""}]'], ['data.list[1].in', 'x"'],
  ['data.list.0', 1], ['data.list[-2]', 1], ["data['a b.c']", 'odd'], ['data.é', '\\'], ['data.at|unix', -2],
  ['data.at|unix_ms', -1250], ['data.empty', ''], ['data.two words[0] ', 2],
  ['data.text | truncate: 6', 'a "...'], ['data.none|truncate:5', null, ''], ['data.list|text', JSON.stringify(DATA.list)],
];
const LITERALS = ['"', '\\', '\\"', '}}', '{ ', '}', '%', '%1$s', ':', '": ', ',', ' ', '\n', 'é', '😀', 'x', '|', '['];
const DAMAGE = ['', '"', '\\', '{', '}', '{{', '}}', '|', '.', '[', ']', "'", ':', ',', ' ', '\\u0000', '\\ud800', '\\n'];

/** @type {<T>(dice: Dice, most: number, make: (nth: number) => T) => T[]} */
const some = (dice, most, make) => Array.from({ length: dice.number() % (most + 1) }, (_, nth) => make(nth));

/** @type {(dice: Dice) => Pair} */
function randomString(dice) {
  const pieces = some(dice, 4, () => {
    const [inside, value, text = String(value)] = dice.pick(PLACEHOLDERS), literal = dice.pick(LITERALS);
    return dice.chance(0.6) ? { source: `{{${inside}}}`, value, text } : { source: literal, value: literal, text: literal };
  });
  return {
    template: pieces.map(piece => piece.source).join(''),
    body: pieces.length === 1 ? pieces[0].value : pieces.map(piece => piece.text).join(''),
  };
}

/** @type {(dice: Dice, depth: number) => Pair} */
function randomValue(dice, depth) {
  const kind = dice.pick(depth > 2 ? ['string'] : ['string', 'string', 'constant', 'array', 'object', 'object']);
  if (kind === 'string') return randomString(dice);
  if (kind === 'constant') {
    const value = dice.pick([null, false, -0.25, {}, []]);
    return { template: value, body: value };
  }
  const items = some(dice, 4, nth => ({ name: `${dice.pick(LITERALS)}m${9 - nth}`, ...randomValue(dice, depth + 1) }));
  const side = (/** @type {keyof Pair} */ which) =>
    kind === 'array' ? items.map(item => item[which]) : Object.fromEntries(items.map(item => [item.name, item[which]]));
  return { template: side('template'), body: side('body') };
}

/** Returns a template as some JSON library would write it, and its body. @type {(dice: Dice) => [string, unknown]} */
export function randomTemplate(dice) {
  const { template, body } = randomValue(dice, 0), text = JSON.stringify(template, null, dice.pick([0, 2, '\t']));
  const escaped = (/** @type {string} */ unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return [dice.chance(0.3) ? text.replace(/[\u0080-\uffff|']/g, escaped) : text, body];
}

/** Returns a template with a typing mistake. @type {(dice: Dice, template: string) => string} */
export function damaged(dice, template) {
  const characters = [...template];
  characters.splice(dice.number() % characters.length, dice.number() % 3, dice.pick(DAMAGE));
  return characters.join('');
}
