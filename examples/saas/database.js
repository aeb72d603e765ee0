// The connections of saas_app. Row security shows them only the tenant that their transaction has set.
import pg from 'pg';

export const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
pool.on('error', error => console.error('idle connection:', error.message));

/**
 * Sets the tenant until the transaction ends, so that the connection's next user does not inherit it.
 * @param {pg.PoolClient} client
 * @param {string | null} tenant
 */
export const setTenant = (client, tenant) => client.query("select set_config('saas.tenant', $1, true)", [tenant]);

/**
 * Runs `work` in one transaction of a tenant.
 * @template Result
 * @param {string} tenant
 * @param {(client: pg.PoolClient) => Promise<Result>} work
 */
export async function asTenant(tenant, work) {
  const client = await pool.connect();
  try {
    await client.query('begin');
    await setTenant(client, tenant);
    const result = await work(client);
    const { command } = await client.query('commit');
    if (command !== 'COMMIT') throw new Error('the transaction was rolled back, after an error that was caught');
    return result;
  } catch (error) {
    await client.query('rollback');
    throw error;
  } finally {
    client.release();
  }
}
