// The option of a test that only dev/test --long runs.
export const LONG = { skip: !process.env.ROWBELL_TEST_LONG && 'needs --long' };
