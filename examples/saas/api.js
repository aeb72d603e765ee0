// The routes. Each runs in a transaction of the caller's tenant, so no statement filters by tenant.

/** @type {Record<string, (client: import('pg').PoolClient, input: Record<string, string>) => Promise<unknown>>} */
export const routes = {
  async 'GET /tasks'(client) {
    const { rows } = await client.query(`
      select id, title, done, array(select body from comments c where c.task_id = t.id order by c.id) as comments
        from tasks t order by id`);
    return rows;
  },

  // The task and its reminder commit together.
  async 'POST /tasks'(client, { title, remind_in = '1 day' }) {
    const { rows: [task] } = await client.query('insert into tasks (title) values ($1) returning id', [title]);
    await client.query(
      "select rowbell.record_at(now() + $1::interval, 'task.due', $2, $3, scope => current_tenant(), key => $2)",
      [remind_in, `tasks/${task.id}`, task]);
    return task;
  },

  async 'POST /done'(client, { task_id }) {
    const { rows: [task] } = await client.query('update tasks set done = true where id = $1 returning id', [task_id]);
    if (!task) return undefined;
    await client.query('select rowbell.cancel_timer(key => $1, scope => current_tenant())', [`tasks/${task.id}`]);
    return task;
  },

  async 'POST /comments'(client, { task_id, body }) {
    const { rows: [comment] } =
      await client.query('insert into comments (task_id, body) values ($1, $2) returning id', [task_id, body]);
    return comment;
  },

  async 'GET /search'(client, { words = '' }) {
    const { rows } = await client.query('select id, title from search_tasks($1)', [words]);
    return rows;
  },

  async 'POST /portal'(client) {
    const { rows: [portal] } = await client.query('select webhook_portal() as link');
    return portal;
  },

  // The gateway asks this, with the browser's cookie, before it opens a stream.
  async 'GET /stream-access'(client) {
    const { rows: [access] } = await client.query('select array[current_tenant()] as scopes');
    return access;
  },
};
