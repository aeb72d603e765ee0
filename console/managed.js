// What the page says about an object that a rowbell.yaml manages (docs/setup/apply.md).

/**
 * Returns the warning for an action that the next apply would undo, or null without a file.
 * @param {?string} [file]
 */
export const managedWarning = (file) => (file
  ? `rowbell.yaml (name: '${file}') manages this. Make the change there too: rowbell apply restores what the file says.`
  : null);
