// node main.mjs check|record [USE...]: see dev/costs.
import { readFileSync, writeFileSync } from 'node:fs';
import { given } from '../kafka/processes.mjs';
import { printTable } from '../report/table.mjs';
import { admin } from '../tenants/server.mjs';
import { countUse } from './count.mjs';
import { compare, readCosts, writeCosts } from './figures.mjs';
import { chooseUses } from './uses.mjs';

const RECORDED = new URL('recorded.md', import.meta.url);

const [mode, ...names] = process.argv.slice(2);
await admin.end();
/** @type {import('./figures.mjs').Costs} */
const now = { platform: given('PLATFORM'), figures: [] };
for (const [name, use] of chooseUses(names)) now.figures.push(...await countUse(name, use));
printTable(now.figures);

if (mode === 'record') {
    writeFileSync(RECORDED, writeCosts(now));
} else {
    const { platform, figures } = readCosts(readFileSync(RECORDED, 'utf8'));
    const { lines, failed } = compare({ platform, figures: figures.filter(({ use }) => names.length === 0 || names.includes(use)) }, now);
    console.log(lines.join('\n'));
    process.exitCode = failed > 0 ? 1 : 0;
}
