// Tables are arrays of objects with the same keys. They are printed as aligned Markdown, which people and the report both read.

export const sum = (values) => values.reduce((total, value) => total + value, 0);
export const mean = (values) => sum(values) / values.length;
export const percentile = (values, share) => Float64Array.from(values).sort()[Math.floor(values.length * share)];

// Three significant digits, or all digits before the decimal point. Text is returned as it is.
export function format(value) {
    if (typeof value !== 'number') return value ?? '';
    return value.toLocaleString('en-US', Math.abs(value) < 100 ? { maximumSignificantDigits: 3 } : { maximumFractionDigits: 0 });
}

export function markdown(rows) {
    const columns = Object.keys(rows[0]).map((name) => {
        const cells = [name, ...rows.map((row) => format(row[name]))];
        const width = Math.max(3, ...cells.map((cell) => cell.length));
        const numeric = rows.some((row) => typeof row[name] === 'number');
        cells.splice(1, 0, (numeric ? ':' : '').padStart(width, '-'));
        return cells.map((cell) => (numeric ? cell.padStart(width) : cell.padEnd(width)));
    });
    return columns[0].map((_, line) => `| ${columns.map((cells) => cells[line]).join(' | ')} |`).join('\n');
}

export const printTable = (rows) => console.log(`${markdown(rows)}\n`);
export const printRatio = (name, value) => console.log(`ratio ${name} ${value.toFixed(3)}`);

// Reads back the table whose first column has this name. Throws if the lines have no such table.
export function parseTable(lines, firstColumn) {
    const cellsOf = (line) => line.split('|').slice(1, -1).map((cell) => cell.trim());
    const valueOf = (cell) => (/^-?[\d,.]+$/.test(cell) ? Number(cell.replaceAll(',', '')) : cell);
    const start = lines.findIndex((line) => cellsOf(line)[0] === firstColumn);
    if (start < 0) throw new Error(`the recorded output has no table "${firstColumn}": run that benchmark again`);
    const names = cellsOf(lines[start]);
    const rows = [];
    for (let at = start + 2; lines[at]?.startsWith('|'); at++) {
        rows.push(Object.fromEntries(cellsOf(lines[at]).map((cell, i) => [names[i], valueOf(cell)])));
    }
    return rows;
}
