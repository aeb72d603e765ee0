// The database of the stories, in a cluster of its own. The application is no superuser.
import assert from 'node:assert/strict';
import pg from 'pg';
import { REFUSE_NO_MISTAKES } from '../../support/earlier.mjs';
import { Installation } from '../../release/upgrade/installation.mjs';
import { TYPES_SQL } from './keys.mjs';

// Keys must not depend on the writer's settings. The oracle reads with those that docs/events/capture.md promises.
const WRITER = "set datestyle = 'German'; set timezone = 'Asia/Kathmandu'; set intervalstyle = 'sql_standard'; set bytea_output = 'escape';" +
  'set extra_float_digits = -3';
const READER = "set datestyle = 'ISO'; set timezone = 'UTC'; set intervalstyle = 'iso_8601'";
const STORIES_PER_DATABASE = 100; // nothing vacuums the catalog

export class World {
  #site = new Installation(process.env.ROWBELL_TEST_BIN, { roles: false });
  #databases = 0;
  #stories = 0;
  #sessions = {};

  async open() {
    await this.#site.open();
    await this.#admin('create role app login');
    await this.#admin('create database shop owner app');
    await this.#site.sql('postgres', 'alter schema public owner to app');
    await this.#site.rowbell('app', 'migrate --no-roles');
    await this.#site.sql('app', `create schema attic; ${TYPES_SQL}`);
    this.version = Math.floor((await this.#admin('show server_version_num'))[0].server_version_num / 10000);
  }

  async close() {
    await this.#disconnect();
    await this.#site.close();
  }

  #admin(statement) {
    return this.#site.sql('postgres', statement, 'postgres');
  }

  async #disconnect() {
    await Promise.all(Object.values(this.#sessions).map(session => session.end()));
    this.#sessions = {};
  }

  // Goes on in a new database, which `fill` may load from the old one.
  async #move(template, fill) {
    const old = this.#site.database;
    await this.#disconnect();
    this.#site.database = `story_${++this.#databases}`;
    await this.#admin(`create database ${this.#site.database} owner app template ${template}`);
    await fill?.(old);
    if (old !== 'shop') await this.#admin(`drop database ${old} with (force)`);
    for (const [name, who, settings] of [['writer', 'app', WRITER], ['reader', 'app', READER], ['admin', 'postgres', 'reset all']]) {
      const session = new pg.Client({ connectionString: this.#site.url(who), types: { getTypeParser: () => text => text } });
      this.#sessions[name] = session;
      await session.connect();
      await session.query(settings);
    }
  }

  // Runs statements in one transaction, and returns the rows of the last. All values are text.
  async #query(name, statements) {
    return [await this.#sessions[name].query(statements)].flat().at(-1).rows;
  }

  write(statements) {
    return this.#query('writer', statements);
  }

  read(statements) {
    return this.#query('reader', statements);
  }

  // Leaves nothing of the last story.
  async reset(follow) {
    if (this.#stories++ % STORIES_PER_DATABASE === 0) await this.#move('shop');
    await this.#query('admin', `select rowbell.follow_ddl(false);
      do $$ declare name text; begin
        for name in select format('%I.%I', schemaname, tablename) from pg_tables where schemaname in ('public', 'attic') order by 1 loop
          execute format('drop table if exists %s cascade', name);
        end loop;
        for name in select oid::regprocedure from pg_proc where proname ~ '^capture_[0-9]' loop execute 'drop function ' || name; end loop;
      end $$;
      drop type if exists public.mood;
      delete from rowbell.jobs; delete from rowbell.events; delete from rowbell.event_values; delete from rowbell.rewrites;
      delete from rowbell.search; delete from rowbell.index_walks;
      delete from rowbell.subscriptions where kind = 'index'; delete from rowbell.event_types where published_id is not null;
      delete from rowbell.published; select rowbell.follow_ddl(${follow});
      ${REFUSE_NO_MISTAKES}`);   // the index covers unwatched columns and tables without a key on purpose
  }

  async dumpAndRestore() {
    await this.#move('template0', async old => {
      const dump = await this.#site.output('postgres', ['pg_dump', this.#site.url('postgres', old)]);
      assert.match(dump, /rowbell\.published/);
      await this.#site.psql('postgres', dump);
    });
  }
}
