# The keys are explained in tests/meson.build.

test_scripts += {'pages-browser': {
  'sources': files('demo.test.mjs'),
  'needs': ['browser', 'npm'],
}}

test_scripts += {'clients-browser': {
  'sources': files('blog.test.mjs', 'client.test.mjs', 'proxy.test.mjs', 'react.test.mjs', 'tabs.test.mjs'),
  'needs': ['browser', 'npm'],
  'suites': ['long'],
}}

test_scripts += {'console-browser': {
  'sources': files('console.test.mjs'),
  'needs': ['browser', 'fonts', 'npm'],
  'suites': ['long'],
}}

test_scripts += {'live-browser': {
  'sources': files('live.test.mjs'),
  'needs': ['browser', 'npm'],
  'suites': ['long'],
}}
