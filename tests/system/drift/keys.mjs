// The types and the forms that a key can have. Some values are equal but spelt differently, and some need escaping.

export const TYPES = {
  'int': ['1', '2', '-3', '0', '2147483647'],
  'bigint': ['1', '10', '9', '-9223372036854775808'],
  'uuid': ['00000000-0000-0000-0000-000000000001', 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11', 'ffffffffffffffffffffffffffffffff'],
  'text': ['a', 'A', '', 'a/b', '%2F', 'é 😀', "it's", '*', 'a\\b', '..', 'x'.repeat(1100)],
  'text collate ext.caseless': ['a', 'A', 'b', 'é', 'É'],
  'varchar(8)': ['a', 'a ', 'B', '?#'],
  'char(4)': ['a', 'a ', ' a', 'abcd', ''],
  '"char"': ['a', 'B', '/'],
  'name': ['a', 'B c', 'é'],
  'ext.citext': ['a', 'A', 'b/c', 'É'],
  'numeric': ['1.5', '1.50', '-0.001', 'NaN', '1e20'],
  'float8': ['0', '-0', '0.1', '0.30000000000000004', 'Infinity', 'NaN'],
  'real': ['0.1', '1e-10', '16777216'],
  'money': ['1', '1000.50', '-3'],
  'boolean': ['true', 'false'],
  'date': ['2026-01-02', '2026-02-01', 'infinity', '0044-03-15 BC'],
  'timestamp': ['2026-01-02 03:04:05', '2026-01-02 03:04:05.000001', '-infinity'],
  'timestamptz': ['2026-01-02 03:04:05+02', '2026-07-01 00:00+00', 'infinity'],
  'time': ['00:00', '24:00', '12:30:00.5'],
  'timetz': ['12:00+01', '11:00+00', '12:00-03:30'],
  'interval': ['1 day', '24 hours', '-1 month +2 days', '0'],
  'bytea': ['\\x', '\\x00ff', '\\x2f'],
  'bit varying': ['0', '00', '101'],
  'inet': ['127.0.0.1', '127.0.0.1/8', '::1'],
  'cidr': ['127.0.0.0/8', '127.0.0.1/32'],
  'macaddr': ['08:00:2b:01:02:03', '08-00-2B-01-02-04'],
  'oid': ['1', '4294967295'],
  'pg_lsn': ['0/1', 'A/FF'],
  'jsonb': ['{"a": 1}', '{"a": 1.0}', '"a/b"', 'null', '[]'],
  'tsvector': ['a b', 'a:1', ''],
  'int[]': ['{}', '{1,2}', '{1,NULL}', '[0:1]={1,2}', '{{1},{2}}'],
  'text[]': ['{a}', '{"a,b"}', '{""}'],
  'timestamptz[]': ['{"2026-01-02 03:04+02"}', '{}'],
  'int4range': ['[1,2]', '[5,)', 'empty'],
  'tstzrange': ['[2026-01-01 00:00+02,2026-02-01 00:00+02)', '(,2020-01-01 00:00+00]'],
  'int4multirange': ['{[1,2],[5,6]}', '{}', '{[9,10)}'],
  'ext.size': ['small', 'x/l', 'Large'],
  'ext.size[]': ['{small}', '{small,Large}'],
  'ext.pair': ['(1,a)', '(1,)', '(,)', '(2,"b c")'],
  'ext.positive': ['1', '2', '30'],
  'ext.flag': ['true', 'false'],
  'ext.code': ['a', 'ab ', 'abcd'],
  'ext.instant': ['2026-01-02 03:04:05+02', '2026-07-01 00:00+00'],
};

export const TYPES_SQL = `create schema ext; create extension citext schema ext;
  create type ext.size as enum ('small', 'x/l', 'Large'); create type ext.pair as (a int, b text);
  create domain ext.positive as int check (value > 0); create domain ext.flag as boolean;
  create domain ext.code as char(4); create domain ext.instant as timestamptz;
  do $$ begin
    create collation ext.caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
  exception when others then create collation ext.caseless from "C"; -- a server without ICU
  end $$`;

// `key` names the key's columns; n is a number that the story gives to each row. Without `isPrimary`, publish must be told the key. A
// server older than `since` gets the first form instead.
export const FORMS = {
  'primary': { key: ['k1'], isPrimary: true, constraint: 'primary key (k1)' },
  'composite': { key: ['k2', 'k1'], isPrimary: true, constraint: 'primary key (k2, k1)' },
  'include': { key: ['k1'], isPrimary: true, constraint: 'primary key (k1) include (amount)' },
  'unique': { key: ['k1', 'k2'], constraint: 'unique (k2, k1) include (amount)' },
  'nulls not distinct': { key: ['k1'], constraint: 'unique nulls not distinct (k1)', since: 15 },
  'index': { key: ['k1'], index: '(k1 desc nulls last)' },
  'identity': { key: ['k1'], isPrimary: true, constraint: 'primary key (k1)', computed: 'int generated always as identity' },
  'generated': { key: ['k1'], isPrimary: true, constraint: 'primary key (k1)', computed: 'int generated always as (n * 2) stored' },
  'temporal': { key: ['k1', 'k2'], isPrimary: true, constraint: 'primary key (k1, k2 without overlaps)', since: 18,
    types: ['int4range', 'tstzrange'] },
  'partitioned': { key: ['k1', 'n'], isPrimary: true, constraint: 'primary key (k1, n)', tree: 'partition' },
  'inherited': { key: ['n', 'k1'], isPrimary: true, constraint: 'primary key (n, k1)', tree: 'child' },
  'none': { key: [] },
  // These do not identify a row at all times, so publish must refuse them.
  'deferrable': { key: ['k1'], isRefused: true, constraint: 'primary key (k1) deferrable' },
  'partial': { key: ['k1'], isRefused: true, index: '(k1) where amount > 0' },
  'expression': { key: ['k1'], isRefused: true, index: '(k1, (amount + 1))' },
  'exclusion': { key: ['k1'], isRefused: true, constraint: 'exclude using gist (k1 with &&)', types: ['int4range'] },
};
