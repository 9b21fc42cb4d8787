// Draws the charts that internal/chart describes. The server owns each figure's attributes and legend, and this script
// owns the element "plot" inside, which live updates skip. Text reaches the page only through textContent.
const height = 170;
const stripe = 5; // px; the band at the top that shows findings
const reach = 8; // px; the distance from which a tooltip includes a mark
const maxTooltipMarks = 4;
const hour = 3600;
const day = 24 * hour;
const timeSteps = [10, 30, 60, 120, 300, 600, 900, 1800, hour, 2 * hour, 3 * hour, 6 * hour, 12 * hour, day, 2 * day, 7 * day];

const digits = (value) => String(Number(value.toPrecision(3)));

function scaled(base, names) {
  return (value) => {
    const power = Math.min(Math.max(0, Math.floor(Math.log(value) / Math.log(base) + 1e-9)), names.length - 1);
    return digits(value / base ** power) + names[power];
  };
}

// "least" is the smallest top of an axis, so that the noise of an idle task appears flat.
const bytes = scaled(1000, ["B", "kB", "MB", "GB", "TB", "PB"]);
const units = {
  percent: { format: (v) => `${digits(v)}%`, least: 4 },
  memory: { format: scaled(1024, ["B", "KiB", "MiB", "GiB", "TiB"]), least: 2 ** 20, steps: Array.from({ length: 50 }, (_, i) => 2 ** i) },
  bytes: { format: bytes, least: 1000 },
  "bytes/s": { format: (v) => `${bytes(v)}/s`, least: 1000 },
  "1/s": { format: (v) => `${digits(v)}/s`, least: 0.02 },
  seconds: { format: (v) => (v < 1 ? `${digits(1000 * v)}ms` : `${digits(v)}s`), least: 0.002 },
};

const utc = (options) => {
  const format = new Intl.DateTimeFormat("en-US", { timeZone: "UTC", hourCycle: "h23", ...options });
  return (seconds) => format.format(1000 * seconds);
};
const formatDate = utc({ month: "short", day: "2-digit" });
const formatMinute = utc({ hour: "2-digit", minute: "2-digit" });
const formatSecond = utc({ hour: "2-digit", minute: "2-digit", second: "2-digit" });
const formatTime = (t) => (t % 60 ? formatSecond(t) : formatMinute(t));

// The ticks are multiples of the step, which are round times in UTC.
function timeTicks(_plot, _axis, min, max, step) {
  const ticks = [];
  for (let t = Math.ceil(min / step) * step; t <= max; t += step) ticks.push(t);
  return ticks;
}

// A canvas cannot use the style sheet's variables, so an element resolves them for the current theme.
function colorOf(figure, variable) {
  const probe = figure.appendChild(document.createElement("i"));
  probe.style.color = `var(${variable})`;
  const { color } = getComputedStyle(probe);
  probe.remove();
  return color;
}

// topOf leaves out a limit that would flatten the other lines.
function topOf(chart) {
  const peak = (isLimit) => Math.max(0, ...chart.lines.filter((l) => !!l.isLimit === isLimit).flatMap((l) => l.values));
  const top = Math.max(peak(false), units[chart.unit].least);
  return 1.12 * (peak(true) <= 10 * top ? Math.max(top, peak(true)) : top);
}

function drawBackground(plot, chart, marks, colors) {
  const { ctx, bbox } = plot;
  const x = (t) => Math.min(Math.max(plot.valToPos(t, "x", true), bbox.left), bbox.left + bbox.width);
  // One path for all spans, so that overlapping spans do not darken each other.
  const fill = (spans, color, alpha, top, size) => {
    const path = new Path2D();
    for (const [start, end] of spans) path.rect(x(start), top, Math.max(x(end) - x(start), 2 * uPlot.pxRatio), size);
    Object.assign(ctx, { fillStyle: color, globalAlpha: alpha });
    ctx.fill(path);
  };
  ctx.save();
  fill(chart.gaps, colors.muted, 0.18, bbox.top, bbox.height);
  for (const shape of ["warning", "error"]) {
    const spans = marks.filter((m) => m.shape === shape).map((m) => [m.start, m.end]);
    fill(spans, colors[shape], 0.08, bbox.top, bbox.height);
    fill(spans, colors[shape], 1, bbox.top - stripe * uPlot.pxRatio, stripe * uPlot.pxRatio);
  }
  Object.assign(ctx, { fillStyle: colors.text, strokeStyle: colors.text, lineWidth: uPlot.pxRatio });
  ctx.setLineDash([3 * uPlot.pxRatio, 3 * uPlot.pxRatio]);
  for (const mark of marks.filter((m) => m.shape === "change")) {
    const [at, size, tip] = [Math.round(x(mark.start)) + 0.5, 4 * uPlot.pxRatio, bbox.top - stripe * uPlot.pxRatio];
    ctx.globalAlpha = 0.6;
    ctx.stroke(new Path2D(`M${at} ${tip}V${bbox.top + bbox.height}`));
    ctx.globalAlpha = 1;
    ctx.fill(new Path2D(`M${at} ${tip}l${-size} ${-1.5 * size}h${2 * size}z`));
  }
  ctx.restore();
}

function tooltipRow(className, text) {
  const row = Object.assign(document.createElement("p"), { className });
  row.append(document.createElement("i"), text);
  return row;
}

function showTooltip(plot, tooltip, chart, marks) {
  const { left, idx } = plot.cursor;
  tooltip.hidden = left < 0 || !plot.over.matches(":hover"); // the other charts only follow the cursor
  if (tooltip.hidden) return;
  const [from, at, to] = [left - reach, left, left + reach].map((x) => plot.posToVal(x, "x"));
  const times = plot.data[0];
  const hasPoint = Math.abs(times[idx] - at) <= (times[1] - times[0] || 60);
  const time = hasPoint ? times[idx] : Math.round(at);
  const rows = [Object.assign(document.createElement("b"), { textContent: `${formatDate(time)} ${formatTime(time)} UTC` })];
  chart.lines.forEach((line, i) => {
    const value = hasPoint ? line.values[idx] : null;
    rows.push(tooltipRow(line.isLimit ? "line limit" : `line series${i}`, `${value === null ? "–" : units[chart.unit].format(value)} ${line.label}`));
  });
  if (chart.gaps.some(([start, end]) => start <= at && at <= end)) rows.push(tooltipRow("gap", "samples missing"));
  const near = marks.filter((m) => m.start <= to && m.end >= from);
  for (const mark of near.slice(-maxTooltipMarks)) {
    rows.push(tooltipRow({ change: "change", error: "span bad", warning: "span warn" }[mark.shape], `${formatSecond(mark.start)} ${mark.label}`));
  }
  if (near.length > maxTooltipMarks) rows.push(tooltipRow("", `and ${near.length - maxTooltipMarks} more`));
  tooltip.replaceChildren(...rows);
  const [cursor, width] = [plot.over.offsetLeft + left, tooltip.offsetWidth];
  tooltip.style.left = `${cursor + 12 + width <= plot.width ? cursor + 12 : Math.max(0, cursor - 12 - width)}px`;
}

// A selection opens its period, so that the server sends finer samples and the URL can be shared.
function zoom(plot) {
  const { left, width } = plot.select;
  if (width < 2 * reach || !plot.over.matches(":hover")) return plot.setSelect({ width: 0, height: 0 }, false);
  const minute = (x, round) => new Date(60_000 * round(plot.posToVal(x, "x") / 60)).toISOString().slice(0, 16);
  location.search = new URLSearchParams({ since: minute(left, Math.floor), until: minute(left + width, Math.ceil) });
}

// A value between two gaps has no line, so it gets a dot.
const isolated = (values) => [...values.keys()].filter((i) => values[i] !== null && (values[i - 1] ?? values[i + 1] ?? null) === null);

function draw(figure, target, { range, marks }, canZoom) {
  const chart = JSON.parse(figure.dataset.chart);
  const unit = units[chart.unit];
  const names = { text: "--text", muted: "--muted", grid: "--line", error: "--red", warning: "--amber-fill" };
  const colors = Object.fromEntries(Object.entries(names).map(([name, variable]) => [name, colorOf(figure, variable)]));
  const axis = { stroke: colors.muted, font: "11px system-ui, sans-serif", grid: { stroke: colors.grid, width: 1 }, ticks: { show: false } };
  const tooltip = Object.assign(document.createElement("div"), { className: "tooltip", hidden: true });
  const series = chart.lines.map((line, i) => {
    const stroke = line.isLimit ? colors.muted : colorOf(figure, `--series${i}`);
    const points = { show: false, filter: () => isolated(line.values), size: 4, fill: stroke };
    return { stroke, width: line.isLimit ? 1 : 1.5, dash: line.isLimit ? [6, 4] : [], points };
  });
  let time = 0;
  const plot = new uPlot({
    width: target.clientWidth,
    height,
    padding: [14, 16, 0, 0],
    legend: { show: false },
    cursor: { y: false, sync: { key: "charts" }, drag: { x: canZoom, setScale: false } },
    scales: { x: { time: false, range }, y: { range: [0, topOf(chart)] } },
    axes: [
      { ...axis, size: 24, space: 64, incrs: timeSteps, splits: timeTicks, values: (_, ticks) => ticks.map((t) => (t % day ? formatTime(t) : formatDate(t))) },
      { ...axis, size: 58, space: 28, ...(unit.steps && { incrs: unit.steps }), values: (_, ticks) => ticks.map(unit.format) },
    ],
    series: [{}, ...series],
    hooks: {
      drawAxes: [(plot) => drawBackground(plot, chart, marks, colors)],
      setCursor: [(plot) => showTooltip(plot, tooltip, chart, marks)],
      setSelect: [zoom],
    },
  }, [chart.deltas.map((delta) => (time += delta)), ...chart.lines.map((line) => line.values)], target);
  plot.root.append(tooltip);
  return plot;
}

// plots maps each element "plot" to its uPlot, and to the inputs from which that was drawn.
const plots = new Map();

function update() {
  const container = document.getElementById("charts");
  const axis = container && JSON.parse(container.dataset.axis);
  for (const [target, { plot }] of plots) {
    if (target.isConnected) continue;
    plot.destroy();
    plots.delete(target);
  }
  for (const figure of container?.children ?? []) {
    const target = figure.querySelector(".plot");
    const inputs = [container.dataset.axis, figure.dataset.chart, target.clientWidth, getComputedStyle(figure).color].join();
    const old = plots.get(target);
    if (old?.inputs === inputs || old?.plot.select.width > 0) continue; // do not interrupt a selection
    const { left = -10, top = -10 } = old?.plot.cursor ?? {};
    old?.plot.destroy();
    const plot = draw(figure, target, axis, "zoom" in container.dataset);
    plots.set(target, { plot, inputs });
    if (left >= 0) requestAnimationFrame(() => plot.setCursor({ left, top }));
  }
}

// These files would delay the first paint if the page linked them.
const load = (tag, properties) => new Promise((onload, onerror) => document.head.append(Object.assign(document.createElement(tag), properties, { onload, onerror })));
const library = (name) => new URL(`../third_party/uplot/${name}`, import.meta.url);
await Promise.all([load("script", { src: library("uPlot.iife.min.js") }), load("link", { rel: "stylesheet", href: library("uPlot.min.css") })]);

addEventListener("rendered", update);
new ResizeObserver(update).observe(document.getElementById("main"));
new MutationObserver(update).observe(document.documentElement, { attributeFilter: ["style"] }); // the theme button
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", update);
