// Evaluates the shipped alert rules with promtool.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';

export const root = new URL('../../../../', import.meta.url).pathname;
export const rulesFile = `${root}packaging/monitoring/alerts.yml`;

// Runs `promtool WORDS FILE` on a file with this document. JSON is valid YAML.
export function promtool(words, document) {
  const directory = mkdtempSync(`${tmpdir()}/rowbell-rules-`);
  writeFileSync(`${directory}/input.yml`, JSON.stringify(document));
  const result = spawnSync('promtool', [...words, `${directory}/input.yml`], { encoding: 'utf8' });
  rmSync(directory, { recursive: true });
  assert.equal(result.status, 0, `${result.error ?? ''}${result.stdout}${result.stderr}`);
}

// Each case is { series, firing, at }. series maps a series to its values, one a minute, in promtool's notation.
// Asserts that exactly the alerts named in `firing` fire at that time. With `named`, each is "ALERT INSTALLATION".
// The rules are evaluated `every` so often, which is what costs time.
export function assertAlerts(cases, { named = false, every = '5m' } = {}) {
  const labels = (alert, installation) => `{alertname="${alert}"${installation ? `,installation="${installation}"` : ''}}`;
  const tests = cases.map(({ name, series, firing, at }) => ({
    name,
    interval: '1m',
    input_series: Object.entries(series).map(([key, values]) => ({ series: key, values })),
    promql_expr_test: [{
      expr: `group by (alertname${named ? ', installation' : ''}) (ALERTS{alertstate="firing"})`,
      eval_time: at,
      exp_samples: firing.map(alert => ({ labels: labels(...alert.split(' ')), value: 1 })),
    }],
  }));
  promtool(['test', 'rules'], { rule_files: [rulesFile], evaluation_interval: every, tests });
}
