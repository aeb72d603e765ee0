import js from '@eslint/js';
import globals from 'globals';

export default [
  // .ci/lint chooses the files, and some of them have no suffix.
  { ...js.configs.recommended, files: [() => true] },
  { rules: { 'eqeqeq': ['error', 'smart'], 'no-var': 'error', 'prefer-const': 'error' } },
  { ignores: ['client/**', 'console/**', 'gateway/**', 'portal/**'], languageOptions: { globals: globals.nodeBuiltin } },
  { files: ['client/**', 'console/**', 'gateway/**', 'portal/**', 'examples/**', 'tests/{cli/console,client/browser,portal,release/browsers}/**'], languageOptions: { globals: globals.browser } },
];
