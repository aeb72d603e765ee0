// Stores what an earlier release took with a warning, and this one refuses. Each mistake then passes for one that was
// there before (schema/routing/mistakes.sql). The statements need the rights of the schema's owner.
const STAND_IN = `function rowbell.mistakes_new(present text[], known text[]) returns setof text
  language sql as 'select null::text where false'`;

/** Switches the refusals off for good. */
export const REFUSE_NO_MISTAKES = `create or replace ${STAND_IN}`;

/** Returns statements that run these without the refusals. @param {string} statements */
export const asEarlierRelease = statements => `
  alter function rowbell.mistakes_new rename to mistakes_new_aside; create ${STAND_IN};
  grant execute on function rowbell.mistakes_new to public;
  ${statements};
  reset role; drop function rowbell.mistakes_new; alter function rowbell.mistakes_new_aside rename to mistakes_new;`;
