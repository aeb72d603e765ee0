// Makes thousands of customers' endpoints. The secret of each is the SHA-256 of its tenant.

const COPY_BATCH = 500;

/**
 * Gives each further tenant a copy of one of the first tenants' endpoints, which is much faster than the portal.
 * The columns come from the catalog and the triggers run, so new columns and triggers need no change here.
 * @param {import('./server.mjs').Session} session
 * @param {object} plan
 * @param {number} plan.models how many tenants have an endpoint already
 * @param {number} plan.endpoints how many shall have one
 * @param {string} plan.receiver an endpoint's URL is this and its tenant
 * @param {string} [plan.condition] SQL that may use `tenant`; by default, the model's condition
 */
export async function copyEndpoints(session, { models, endpoints, receiver, condition = 's.condition' }) {
    /** @type {Record<string, string>} */
    const own = {
        name: `'ep_' || left(md5(tenant::text), 20)`,
        scope: 'tenant::text',
        customer: 'tenant::text',
        condition: `${condition}::jsonpath`,
        settings: `s.settings || jsonb_build_object('url', '${receiver}' || tenant)`,
        secrets: `array['plain:whsec_' || encode(sha256(tenant::text::bytea), 'base64')]`,
        seal_id: 'gen_random_uuid()',
    };
    const columns = (await session.sql(`
        select quote_ident(attname) as name from pg_attribute
         where attrelid = 'rowbell.subscriptions'::regclass and attnum > 0 and not attisdropped
           and attidentity = '' and attgenerated = ''`)).map(({ name }) => name);
    // This trigger only checks a condition, which would take most of the time. The models have passed it.
    await session.sql('alter table rowbell.subscriptions disable trigger condition_of_subscription');
    for (let first = models; first < endpoints; first += COPY_BATCH) {
        await session.sql(`
            with models as materialized (
              select * from rowbell.subscriptions
               where customer = any (array(select generate_series(0, ${models - 1})::text))
            ), copies as (
              insert into rowbell.subscriptions (${columns})
              select ${columns.map((name) => own[name] ?? `s.${name}`)}
                from generate_series($1::int, $2::int) tenant
                join models s on s.customer = (tenant % ${models})::text
              returning id)
            insert into rowbell.subscription_state (subscription_id) select id from copies`,
        [first, Math.min(first + COPY_BATCH, endpoints) - 1]);
    }
    await session.sql('alter table rowbell.subscriptions enable trigger condition_of_subscription');
}
