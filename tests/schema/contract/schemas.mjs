// Schemas as their usual authors write them, each with values that fit it and values that do not. models.py has made
// pydantic.json. Zod writes its own here, in each of its dialects.
import { readFileSync } from 'node:fs';
import { z } from 'zod';

const Card = z.object({ holder: z.string() }).meta({ id: 'Card' });
const Tree = z.object({ name: z.string(), get below() { return z.array(Tree); } });
const Order = z.object({
  method: z.discriminatedUnion('kind', [z.object({ kind: z.literal('card'), card: Card }), z.object({ kind: z.literal(0) })]),
  spare: Card.nullable(),
  odd: z.object({ tree: Tree }).meta({ id: 'a b/c~é' }).describe('An odd name'),
  state: z.enum(['open', 'paid']).nullable(),
  note: z.union([z.string(), z.number()]).nullable(),
  share: z.number().gt(0).lt(1),
  pair: z.tuple([z.int(), z.string()]),
  counts: z.record(z.string(), z.int()),
  extra: z.json(),
});
const order = { method: { kind: 'card', card: { holder: 'a' } }, spare: null, odd: { tree: { name: 'a', below: [] } },
  state: null, note: null, share: 0.5, pair: [1, 'a'], counts: { a: 1 }, extra: { a: [null] } };

const zod = ['draft-2020-12', 'draft-7', 'draft-4', 'openapi-3.0'].flatMap(target => [
  [`order.${target}`, {
    schema: z.toJSONSchema(Order, { target }),
    right: [order, { ...order, method: { kind: 0 }, spare: { holder: 'b' }, state: 'paid', note: 1 }],
    wrong: [{ ...order, spare: {} }, { ...order, state: 'lost' }, { ...order, pair: [true, 'a'] }],
    beyondTypes: [{ ...order, share: 0 }, { ...order, share: 1 }, { ...order, pair: [1, 'a', 2] }] }],
  [`tree.${target}`, {
    schema: z.toJSONSchema(Tree, { target }),
    right: [{ name: 'a', below: [{ name: 'b', below: [] }] }], wrong: [{ name: 'a', below: [{ name: 1, below: [] }] }] }],
]);

const tagged = kind => ({ type: 'object', required: ['kind'], properties: { kind: { type: 'string', enum: [kind] } } });
const others = {
  // References to members, as zod-to-json-schema writes them, through a tuple and a nullable.
  inner: {
    schema: { type: 'object', required: ['a', 'b', 'c', 'a'], 'x-like': { $ref: '#/properties/a' }, properties: {
      a: { type: 'array', nullable: true, minItems: 1, items: [{ type: 'object', required: ['n'], properties: { n: { type: 'integer' } } }] },
      b: { $ref: '#/properties/a/items/0' }, c: { $ref: '#/definitions/0' }, free: { type: 'object' },
      any: { allOf: [true, { $ref: '#/definitions/any' }] } },
    definitions: { 0: { type: 'string' }, any: true } },
    right: [{ a: null, b: { n: 1 }, c: '', free: { a: 1 } }], wrong: [{ a: null, b: {}, c: '' }, { a: null, b: { n: 1 }, c: 1 }] },
  // A union as a definition that is described where it is used.
  described: {
    schema: { type: 'object', required: ['pet'], properties: { pet: { $ref: '#/$defs/Pet', description: 'Any' } },
      $defs: { Cat: tagged('cat'), Dog: tagged('dog'), Pet: { oneOf: [{ $ref: '#/$defs/Cat' }, { $ref: '#/$defs/Dog' }],
        discriminator: { propertyName: 'kind', mapping: { cat: '#/$defs/Cat', dog: '#/$defs/Dog' } } } } },
    right: [{ pet: { kind: 'dog' } }], wrong: [{ pet: { kind: 'Pet' } }] },
  // The name that the definition Card of the type gift would get.
  'gift.Card': { schema: tagged('type'), right: [{ kind: 'type' }], wrong: [{ points: 1 }] },
};

/** @type {[string, {schema: object, right: object[], wrong: object[], beyondTypes?: object[]}][]} */
export const SCHEMAS = [...Object.entries(JSON.parse(readFileSync(new URL('pydantic.json', import.meta.url), 'utf8'))),
  ...zod, ...Object.entries(others)];
