// The manual is read with two logins, and its examples must work with both.
import { test } from 'node:test';
import { LONG } from '../support/long.mjs';

const LOGINS = [
  { roles: true, name: "with Rowbell's roles" },
  { roles: false, name: "with the README's login" },
];

/**
 * Runs a long test once for each login. Pass `login` to `world` as its options.
 * @param {string} title
 * @param {(t: import('node:test').TestContext, login: {roles: boolean}) => Promise<void>} body
 */
export function testEachLogin(title, body) {
  for (const { name, roles } of LOGINS) test(`${title}, ${name}`, { timeout: 600_000, ...LONG }, t => body(t, { roles }));
}

/**
 * What an example needs beyond the README's login. It says so in a comment on its first line.
 * @param {string} block
 */
export const needs = block => block.match(/^(?:--|#) Needs (Rowbell's roles|CREATEROLE|a superuser)\b/)?.[1];
