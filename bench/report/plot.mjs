// Bar and line charts as SVG text. Axes start at zero. The background is white, so that they are readable on a dark page.
import { format } from './table.mjs';

const WIDTH = 780;
const COLORS = ['#0969da', '#bc4c00'];
const GRID = '#d0d7de';

const escape = (words) => words.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
const round = (value) => Math.round(value * 10) / 10;
const text = (x, y, words, attributes = '') => `<text x="${round(x)}" y="${round(y)}" ${attributes}>${escape(format(words))}</text>`;
const line = (points, color, width = 1) =>
    `<polyline points="${points.map((point) => point.map(round)).join(' ')}" fill="none" stroke="${color}" stroke-width="${width}"/>`;

function svg(title, height, elements) {
    return [
        `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}"`,
        '     role="img" font-family="sans-serif" font-size="12" fill="#1f2328">',
        `<title>${escape(title)}</title>`,
        '<rect width="100%" height="100%" fill="#fff"/>',
        text(16, 26, title, 'font-size="14" font-weight="bold"'),
        ...elements,
        '</svg>\n',
    ].join('\n');
}

// bars: [{label, value}]. The optional reference is drawn as a line, and bars below it get another color.
export function barChart(title, bars, reference = 0) {
    const [left, top, step] = [260, 46, 24];
    const scale = (WIDTH - left - 60) / Math.max(reference, ...bars.map((bar) => bar.value));
    const bottom = top + bars.length * step;
    const referenceX = left + reference * scale;
    const elements = bars.flatMap(({ label, value }, i) => {
        const y = top + i * step;
        const length = Math.max(0, value * scale);
        return [
            text(left - 8, y + 13, label, 'text-anchor="end"'),
            `<rect x="${left}" y="${y}" width="${round(length)}" height="17" fill="${COLORS[value < reference ? 1 : 0]}"/>`,
            text(Math.max(left + length, referenceX) + 6, y + 13, value),
        ];
    });
    return svg(title, bottom + 12, [...elements, line([[referenceX, top - 5], [referenceX, bottom]], '#1f2328')]);
}

// A round number that is at least `value`.
function axisEnd(value) {
    const power = 10 ** Math.floor(Math.log10(value || 1));
    return power * [1, 2, 3, 4, 6, 8, 10].find((factor) => factor * power >= value);
}

function panel(rows, xColumn, columns, left, width) {
    const [top, bottom] = [80, 220];
    const xEnd = rows.at(-1)[xColumn];
    const yEnd = axisEnd(Math.max(...rows.flatMap((row) => columns.map((column) => row[column]))));
    const x = (value) => left + (width * value) / xEnd;
    const y = (value) => bottom - ((bottom - top) * value) / yEnd;
    const axes = [0, 0.5, 1].flatMap((share) => [
        line([[left, y(share * yEnd)], [left + width, y(share * yEnd)]], GRID),
        text(left - 6, y(share * yEnd) + 4, share * yEnd, 'text-anchor="end"'),
        text(x(share * xEnd), bottom + 18, share * xEnd, 'text-anchor="middle"'),
    ]);
    const series = columns.flatMap((column, i) => [
        text(left, 52 + 16 * i, column, `fill="${COLORS[i]}"`),
        line(rows.map((row) => [x(row[xColumn]), y(row[column])]), COLORS[i], 2),
    ]);
    return [...axes, ...series, text(left + width / 2, bottom + 34, xColumn, 'text-anchor="middle"')];
}

// Panels side by side. Each entry of `panels` names one or two columns of `rows`.
export function lineCharts(title, rows, xColumn, panels) {
    const width = WIDTH / panels.length;
    return svg(title, 266, panels.flatMap((columns, i) => panel(rows, xColumn, columns, i * width + 56, width - 76)));
}
