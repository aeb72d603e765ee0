// Checks G11 on what one receiver got of one tracked definition. The model, the story and dev/reconcile share it.
import { isDeepStrictEqual as equal } from 'node:util';

/** @typedef {Record<string, any>} Members */
/** @typedef {{ key: string, op: string, version: string, object: Members, changed?: string[], previous?: Members }} Difference */
/** @typedef {{ id: string, type: string, data: Difference }} Body */
/** @typedef {{ kind: 'lost' | 'foreign' | 'never_committed' | 'repeated', text: string }} Fault */

export const BACKFILL_DONE = 'rowbell.backfill.done';

/** Returns each event of an object once, in the order of the versions. @param {Body[]} bodies */
function differencesIn(bodies) {
  const distinct = new Map(bodies.filter(({ type }) => type !== BACKFILL_DONE).map(({ id, data }) => [id, data]));
  return [...distinct.values()].sort((a, b) => Number(a.version > b.version) - Number(a.version < b.version));
}

/** Returns the versions of the backfills that have ended, in order. @param {Body[]} bodies */
const backfillsIn = bodies => bodies.filter(({ type }) => type === BACKFILL_DONE).map(({ data }) => data.version).sort();

/**
 * Compares each key's highest version with the tenant's objects. The end of a backfill removes the keys below its version.
 * @param {Body[]} bodies
 * @param {Map<string, Members>} present
 * @returns {Fault[]}
 */
export function auditCopy(bodies, present) {
  const filled = backfillsIn(bodies).at(-1) ?? '';
  const copy = new Map(differencesIn(bodies).filter(({ version }) => version >= filled)
    .map(({ key, op, object }) => [key, op === 'delete' ? undefined : object]));
  return [...new Set([...copy.keys(), ...present.keys()])].filter(key => !equal(copy.get(key), present.get(key))).map(key =>
    ({ kind: 'lost', text: `${key} is ${JSON.stringify(present.get(key))}, but its copy is ${JSON.stringify(copy.get(key))}` }));
}

/**
 * Returns why a difference cannot follow the one before it, if it cannot.
 * @param {Difference | undefined} before
 * @param {Difference} difference
 * @returns {[Fault['kind'], string] | undefined}
 */
function stepFault(before, { op, version, object, changed, previous }) {
  const held = before?.op === 'delete' ? undefined : before?.object;
  if (op !== 'read' && version === before?.version) return ['repeated', 'two events have one version'];
  if (op !== 'update' && (changed || previous)) return ['foreign', 'only an update has changed and previous'];
  if (op === 'create') return held && ['repeated', 'the object exists already'];
  if (!held) return ['lost', 'the object was not created'];
  if (op !== 'update') return equal(object, held) ? undefined : ['lost', 'that is not the last object'];
  const members = Object.keys({ ...held, ...object }).filter(member => !equal(held[member], object[member])).sort();
  if (members.length === 0) return ['repeated', 'nothing has changed'];
  const former = Object.fromEntries(members.map(member => [member, held[member]]));
  return equal([changed, previous], [members, former]) ? undefined : ['lost', 'changed or previous is wrong'];
}

/**
 * Checks each event against the one before it, and against the committed states. The type's shape must not have changed.
 * @param {Body[]} bodies
 * @param {(key: string, object: Members) => boolean} wasTrue whether the receiver's tenant has ever had this object
 * @param {boolean} [isLate] the tenant had objects before the receiver came, so its events are complete only after its backfill began
 */
export function auditSteps(bodies, wasTrue, isLate = false) {
  /** @type {Map<string, Difference>} */
  const last = new Map();
  /** @type {Fault[]} */
  const faults = [];
  const [joined = ''] = backfillsIn(bodies);
  for (const difference of differencesIn(bodies)) {
    const { key, object, previous } = difference, before = last.get(key);
    /** @type {(kind: Fault['kind'], why: string) => void} */
    const note = (kind, why) => faults.push({ kind, text: `${why}: ${JSON.stringify(difference)} after ${JSON.stringify(before)}` });
    const fault = (!isLate || before && before.version >= joined) && stepFault(before, difference);
    if (fault) note(...fault);
    if (!wasTrue(key, object) || !wasTrue(key, { ...object, ...previous })) note('never_committed', 'its tenant never had that');
    last.set(key, difference);
  }
  return faults;
}
