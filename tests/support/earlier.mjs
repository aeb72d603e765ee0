// Stores what an earlier release took with a warning, and this one refuses. Each problem then passes for one that was
// there before (schema/problems/changes.sql). The statements need the rights of the schema's owner.
const STAND_IN = `function rowbell.problem_is_new(key text, known text[]) returns boolean
  language sql as 'select false'`;

/** Switches the refusals off for good. */
export const REFUSE_NO_MISTAKES = `create or replace ${STAND_IN}`;

/** Returns statements that run these without the refusals. @param {string} statements */
export const asEarlierRelease = statements => `
  alter function rowbell.problem_is_new rename to problem_is_new_aside; create ${STAND_IN};
  grant execute on function rowbell.problem_is_new to public;
  ${statements};
  reset role; drop function rowbell.problem_is_new; alter function rowbell.problem_is_new_aside rename to problem_is_new;`;
