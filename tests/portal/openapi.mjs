// The operations of portal/openapi.json, and checks of answers against it.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import Ajv from 'ajv/dist/2020.js';
import addFormats from 'ajv-formats';

export const document = JSON.parse(readFileSync(new URL('../../portal/openapi.json', import.meta.url), 'utf8'));

const ajv = addFormats(new Ajv({ strict: false })).addSchema(document, 'portal');
export const resolve = node => node?.$ref?.split('/').slice(1).reduce((parent, key) => parent[key], document) ?? node;

export const operations = Object.entries(document.paths).flatMap(([path, methods]) =>
  Object.entries(methods).map(([method, { operationId, requestBody, responses }]) => ({
    name: operationId,
    method: method.toUpperCase(),
    path,
    responses,
    example: resolve(requestBody?.content['application/json'].schema)?.examples[0],
  })));

// The document lets later versions add members. Today's answers must have only those that it names.
function assertFits(content, answer) {
  const [[type, { schema }]] = Object.entries(content);
  assert.equal(answer.headers.get('content-type'), type);
  assert.ok(ajv.validate({ $ref: `portal${schema.$ref}`, unevaluatedProperties: false }, answer.body),
    JSON.stringify([ajv.errors, answer.body]));
}

export function assertDocumented(operation, answer) {
  const response = resolve(operation.responses[answer.status]);
  assert.ok(response, `${operation.name} does not document ${answer.status}: ${JSON.stringify(answer.body)}`);
  for (const name of Object.keys(response.headers ?? {})) assert.ok(answer.headers.has(name), name);
  if (response.content) assertFits(response.content, answer);
  else assert.equal(answer.body, undefined);
}

export function assertProblem(answer, status, code) {
  assert.deepEqual([answer.status, answer.body?.status, answer.body?.code], [status, status, code], JSON.stringify(answer.body));
  assertFits(document.components.responses.Malformed.content, answer);
}
