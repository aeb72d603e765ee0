// --values: the receiver keeps the balance with the highest version of each row. In the end, that copy must equal the tables.

// From each table to its key and its balance.
export const BALANCES = { pgbench_accounts: ['aid', 'abalance'], pgbench_tellers: ['tid', 'tbalance'], pgbench_branches: ['bid', 'bbalance'] };

export class Mirror {
    /** @type {Map<string, {id: string, version: string, balance: number}>} */
    #rows = new Map();
    /** @type {Set<string>} */
    #undone = new Set();

    /** @param {{id: string, subject: string, data: {table: string, version: string, new?: Record<string, number>}}} event */
    receive({ id, subject, data }) {
        if (!data.new || data.version <= (this.#rows.get(subject)?.version ?? '')) return;
        this.#rows.set(subject, { id, version: data.version, balance: Object.values(data.new)[0] });
    }

    /**
     * A failover gives the versions of lost commits out again, so a row that holds one is no longer compared.
     * @param {Set<string>} lost
     */
    failOver(lost) {
        for (const [subject, { id }] of this.#rows) if (lost.has(id)) this.#undone.add(subject);
    }

    /**
     * Returns how many rows were compared, and a line for each that differs. Balances begin at 0.
     * @param {{query: (sql: string) => Promise<{rows: {subject: string, balance: number}[]}>}} client
     */
    async compare(client) {
        const { rows } = await client.query(Object.entries(BALANCES).map(([table, [key, balance]]) =>
            `select '${table}/' || ${key} as subject, ${balance} as balance from ${table} where ${balance} <> 0`).join(' union all '));
        const stored = new Map(rows.map(({ subject, balance }) => [subject, balance]));
        const subjects = [...new Set([...stored.keys(), ...this.#rows.keys()])].filter((subject) => !this.#undone.has(subject));
        const differences = subjects.flatMap((subject) => {
            const [is, copied] = [stored.get(subject) ?? 0, this.#rows.get(subject)?.balance ?? 0];
            return is === copied ? [] : [`${subject} has the balance ${is}, but its copy has ${copied}`];
        });
        return { compared: subjects.length, differences };
    }
}
