# The keys are explained in tests/meson.build.

short_scripts += [
  'docs/embed.test.mjs', 'docs/examples.test.mjs', 'docs/figures.test.mjs', 'docs/firewall.test.mjs', 'docs/headers.test.mjs',
  'docs/links.test.mjs', 'docs/reference.test.mjs', 'docs/schema.test.mjs', 'docs/tutorial.test.mjs', 'docs/wording.test.mjs',
]

test_scripts += {
  'docs/': {'suites': ['docs']},
}
