// The checks of a story whose orders are the root of two tracked types with one copy (G11).
import assert from 'node:assert/strict';
import { auditCopy, auditSteps } from '../../schema/tracking/audit.mjs';
import { UNCOMMITTED } from './objects.mjs';

export const TRACKED_TYPES = ['purchase.saved', 'purchase.removed'];

/**
 * No migration changes how a member is spelled, so each of its changes must arrive as a difference.
 * @param {import('../../schema/tracking/audit.mjs').Body[]} bodies
 * @param {{ id: number, status: string, total: number, customer: number | null, name: string }[]} rows of the receiver's tenant
 */
export function checkTracked(bodies, rows) {
  const present = new Map(rows.map(({ id, status, total, customer, name }) =>
    [String(id), { status, total, customers: customer === null ? null : { name } }]));
  const faults = [...auditSteps(bodies, (_, { status }) => status !== UNCOMMITTED, true), ...auditCopy(bodies, present)];
  assert.deepEqual({ tracked: faults.map(({ text }) => text) }, { tracked: [] });
}
