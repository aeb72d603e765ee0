// Other people's validators: Ajv, the official schemas of OpenAPI and AsyncAPI, and TypeScript. None uses the network.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { createRequire } from 'node:module';
import { Validator } from '@seriousme/openapi-schema-validator';
import Ajv07 from 'ajv';
import Ajv from 'ajv/dist/2020.js';
import addFormats from 'ajv-formats';

const require = createRequire(import.meta.url);
const FAST = { code: { optimize: false }, inlineRefs: false };
const strict = addFormats(new Ajv({ ...FAST, allowUnionTypes: true, addUsedSchema: false }));
const openapi = new Validator(FAST);
let asyncapi;

export const compile = schema => strict.compile(schema);
export const fits = (validate, value) => assert.ok(validate(value), JSON.stringify([value, validate.errors]));

// Returns a function that compiles the part of a document which a reference names.
function partsOf(document, Dialect) {
  const ajv = addFormats(new Dialect({ ...FAST, strict: false }));
  for (const schema of Object.values(document.components.schemas)) ajv.validateSchema(schema, true);
  ajv.addSchema(document, 'document');
  return ({ $ref }) => ajv.getSchema(`document${$ref}`);
}

// Checks an OpenAPI document. Returns a function that checks a request against it.
export async function readOpenapi(document) {
  assert.deepEqual(await openapi.validate(structuredClone(document)), { valid: true });
  assert.equal((await openapi.validate({ ...document, webhooks: [] })).valid, false);
  const part = partsOf(document, Ajv);
  return (type, { headers, body }) => {
    const { post } = Object.values(document.webhooks).find(hook => hook.post.summary === type);
    fits(part(post.requestBody.content[headers['content-type']].schema), body);
    const named = Object.fromEntries(Object.values(document.components.parameters).map(it => [it.name.toLowerCase(), it]));
    for (const [name, { required }] of Object.entries(named)) assert.ok(!required || headers[name], name);
    for (const name of Object.keys(headers)) assert.ok(named[name] || !/^(webhook|x-|trace)/.test(name), name);
    assert.ok(headers[document.components.securitySchemes.signature.name.toLowerCase()]);
  };
}

// Checks an AsyncAPI document. Returns a function that checks a message against it.
export function readAsyncapi(document) {
  asyncapi ??= new Ajv07({ ...FAST, strict: false, validateFormats: false })
    .compile(require('@asyncapi/specs/schemas/3.0.0-without-$id.json'));
  fits(asyncapi, document);
  assert.equal(asyncapi({ ...document, channels: [] }), false);
  const part = partsOf(document, Ajv07);
  return (type, { headers, body }) => {
    fits(part(Object.values(document.channels.events.messages).find(message => message.name === type).payload), body);
    fits(compile({ ...document.components.messageTraits.headers.headers, additionalProperties: false }), headers);
  };
}

// Returns the errors of AsyncAPI's own parser. It and the generator below take seconds to load.
export async function asyncapiErrors(document) {
  const { Parser } = await import('@asyncapi/parser');
  const { diagnostics } = await new Parser().parse(JSON.stringify(document));
  return diagnostics.filter(({ severity }) => severity === 0).map(({ path, message }) => `${path.join('/')}: ${message}`);
}

// Returns the module that openapi-typescript writes.
export async function openapiTypes(document) {
  const { default: generate, astToString } = await import('openapi-typescript');
  return astToString(await generate(structuredClone(document)));
}

const compiler = new URL('../../node_modules/typescript-7/bin/tsc', import.meta.url).pathname;

export function typecheck(folder, file) {
  const flags = '--noEmit --strict --skipLibCheck --target es2022 --lib es2022 --module preserve'.split(' ');
  const { status, stdout } = spawnSync(process.execPath, [compiler, ...flags, file], { cwd: folder });
  assert.equal(status, 0, String(stdout));
}
