// What schema 58 added to guard deliveries, in use: the mark of an adopted copy, and sealed headers and URLs.
import assert from 'node:assert/strict';
import { createCipheriv, createDecipheriv, createHash, randomBytes } from 'node:crypto';
import { ENVIRONMENT, SECRET_KEY } from './installation.mjs';

// Before the shop has other subscriptions, because adopting pauses all. These two stay paused.
export async function installGuards(shop) {
  await shop.sql('app', `select rowbell.declare_type('audit.due', webhook => true)`);
  await shop.rowbell('admin', 'subscription add sqs queue https://127.0.0.1:1/123456789012/audits.fifo --type audit.due ' +
    '--region eu-west-1 --user AKIAFIXTURE --password-file - --header x-token:hush --type-header kind', { input: 'secret' });
  await shop.rowbell('admin', 'subscription add webhook copied https://127.0.0.1:1/hush --type audit.due --secret-url');
  await shop.rowbell('admin', `environment adopt ${ENVIRONMENT}`);
}

export async function assertGuardsHold(shop) {
  const stranger = await shop.run('dispatcher', ['rowbell-dispatcher'], { variables: { ROWBELL_ENVIRONMENT: 'laptop' } });
  assert.equal(stranger.status, 2, stranger.errors);
  assert.match(stranger.errors, new RegExp(ENVIRONMENT));
  await assert.rejects(shop.rowbell('admin', 'subscription test copied'), /\bcopy\b|\bwas copied\b/);
  assert.deepEqual(await shop.values('postgres', `
    select name from rowbell.subscriptions where rowbell.hidden_by_purpose(settings, with_plain => false) <> '{}' order by 1`),
  ['chat', 'copied', 'queue', 'tuned']);
}

// Opens a form of schema 58, and seals its text for another purpose. It uses none of today's code, so the result is
// still what that release would have stored.
function resealed(form, sealId, purpose, newPurpose) {
  const key = Buffer.from(SECRET_KEY, 'base64');
  const [, prefix, base64] = form.match(/^(sealed:2:\w+:)(.*)/);
  const place = name => Buffer.from(`${prefix}\0${sealId}\0${name}\0`);
  const bytes = Buffer.from(base64, 'base64');
  const opener = createDecipheriv('aes-256-gcm', key, bytes.subarray(0, 12)).setAAD(place(purpose)).setAuthTag(bytes.subarray(-16));
  const text = Buffer.concat([opener.update(bytes.subarray(12, -16)), opener.final()]);
  const nonce = randomBytes(12);
  const sealer = createCipheriv('aes-256-gcm', key, nonce).setAAD(place(newPurpose));
  return { text, form: prefix + Buffer.concat([nonce, sealer.update(text), sealer.final(), sealer.getAuthTag()]).toString('base64') };
}

// A header or URL is sealed for its server's port, which loading a fixture changes. Returns the SQL that follows that.
export async function followOrigin(shop, former, origin) {
  const values = await shop.sql('postgres', `
    select s.seal_id, h.* from rowbell.subscriptions s, rowbell.hidden_values(s.settings) h
     where h.form ^@ 'sealed:' and h.purpose like '% ${origin}'`);
  return values.map(({ seal_id: sealId, path, purpose, form: stored }) => {
    const { text, form } = resealed(stored, sealId, purpose.replace(origin, former), purpose);
    const digest = createHash('sha256').update(origin + text).digest('hex');
    const value = path[0] === 'url' ? `${origin}/#${digest}:${form}` : { sealed: form };
    return `update rowbell.subscriptions set settings = jsonb_set(settings, '{${path}}', '${JSON.stringify(value)}')
             where seal_id = '${sealId}';`;
  }).join('\n');
}
