// Latency in numbers: quantiles over time, and how often each latency occurred.

const QUANTILES = [["p50", 0.5], ["p95", 0.95], ["p99", 0.99], ["p99.9", 0.999], ["max", 1]];

/** Latencies of what was answered with ok, in seconds, by interval; each sorted. */
function latenciesByInterval(data, bins) {
  const {ops, first, last} = data;
  const sizes = new Uint32Array(bins), places = new Int32Array(ops.count).fill(-1);
  for (let n = 0; n < ops.count; n++) {
    if (ops.outcome[n] !== 0 || !ops.answered[n]) continue;
    places[n] = Math.min(bins - 1, Math.floor((ops.end[n] - first) / (last - first) * bins));
    sizes[places[n]]++;
  }
  const lists = Array.from(sizes, size => new Float64Array(size));
  const filled = new Uint32Array(bins);
  places.forEach((bin, n) => { if (bin >= 0) lists[bin][filled[bin]++] = ops.end[n] - ops.start[n]; });
  lists.forEach(list => list.sort());
  return lists;
}

function quantile(sorted, share) {
  return sorted[Math.max(0, Math.ceil(sorted.length * share) - 1)];
}

/** The scale of latencies, logarithmic, with its grid. */
function latencyScale(context, width, height, low, high) {
  const bottom = height - CHART.bottom;
  const bottomLog = Math.log10(low) - 0.1, topLog = Math.max(Math.log10(high) + 0.1, bottomLog + 1);
  const y = seconds => bottom - (Math.log10(Math.max(low, seconds)) - bottomLog) / (topLog - bottomLog) * (bottom - CHART.top);
  for (let power = Math.ceil(bottomLog); power <= topLog; power++) {
    const seconds = Math.pow(10, power);
    gridLine(context, y(seconds), width);
    yLabel(context, milliseconds(seconds * 1e3).replace(".0 ", " "), y(seconds));
  }
  return y;
}

/** The lowest and the highest latency of what was answered; null if time stood still. */
function latencyRange(ops) {
  let low = Infinity, high = 0;
  for (let n = 0; n < ops.count; n++) {
    const duration = ops.end[n] - ops.start[n];
    if (!ops.answered[n] || !(duration > 0)) continue;
    if (duration < low) low = duration;
    if (duration > high) high = duration;
  }
  return high > 0 ? {low, high} : null;
}

function quantileChart(data, range) {
  const canvas = el("canvas", {role: "img", "aria-label": "Latency percentiles of successful operations over time"});
  const legend = el("span", {class: "legend"}, QUANTILES.map(([name], n) => el("span", {}, dot(`var(--quantile-${n})`), name)));
  const note = el("span", {class: "small muted"});
  const figure = el("figure", {}, el("figcaption", {}, el("h3", {}, "Latency percentiles (successful operations)"), legend, note), canvas);
  let lists = [], seconds = 1;
  requestAnimationFrame(() => onResize(figure, () => paint(canvas, figure.clientWidth, 200, (context, width, height) => {
    seconds = Math.max(binSeconds(data, width), (data.last - data.first) / 120);
    const bins = Math.max(1, Math.round((data.last - data.first) / seconds));
    seconds = (data.last - data.first) / bins;
    if (lists.length !== bins) lists = latenciesByInterval(data, bins);
    note.textContent = "in intervals of " + milliseconds(seconds * 1e3) + (data.ops.sampled ? ", from a sample" : "");
    const x = frame(data, context, width, height);
    const y = latencyScale(context, width, height, range.low, range.high);
    QUANTILES.forEach(([, share], kind) => {
      context.strokeStyle = cssColor("--quantile-" + kind);
      context.lineWidth = 1.5;
      context.beginPath();
      let drawing = false;
      lists.forEach((list, bin) => {
        // Where nothing was ok there is no latency, and no line.
        if (!list.length) { drawing = false; return; }
        const at = [x(data.first + (bin + 0.5) * seconds), y(quantile(list, share))];
        if (drawing) context.lineTo(...at); else { context.moveTo(at[0] - 1, at[1]); context.lineTo(...at); }
        drawing = true;
      });
      context.stroke();
    });
    context.lineWidth = 1;
  })));
  chartPointer(data, canvas, time => {
    const bin = Math.min(lists.length - 1, Math.max(0, Math.floor((time - data.first) / seconds)));
    const list = lists[bin] || [];
    return [el("div", {class: "muted"}, clockText(data, data.first + bin * seconds, seconds) + ", " + plural(list.length, "operation")),
      ...(list.length ? QUANTILES.map(([name, share], n) => el("div", {}, dot(`var(--quantile-${n})`), name + " " + milliseconds(quantile(list, share) * 1e3)))
        : [el("div", {}, "no successful operations")])];
  });
  return figure;
}

/** How often each latency occurred, in steps of a tenth of a power of ten. */
function histogramChart(data, range) {
  const {ops} = data;
  const canvas = el("canvas", {role: "img", "aria-label": "Latency distribution by outcome"});
  const figure = el("figure", {}, el("figcaption", {}, el("h3", {}, "Latency distribution"), outcomeLegend(), el("span", {class: "small muted"}, "logarithmic scales" + (ops.sampled ? ", from a sample" : ""))), canvas);
  const from = Math.floor(Math.log10(range.low) * 10), to = Math.ceil(Math.log10(range.high) * 10) + 1;
  const counts = OUTCOMES.map(() => new Uint32Array(to - from));
  for (let n = 0; n < ops.count; n++) {
    const duration = ops.end[n] - ops.start[n];
    if (ops.answered[n]) counts[ops.outcome[n]][Math.min(to - from - 1, Math.floor(Math.log10(Math.max(range.low, duration)) * 10) - from)]++;
  }
  const most = Math.max(...counts.map(list => Math.max(...list)));
  let step = 1;
  requestAnimationFrame(() => onResize(figure, () => paint(canvas, figure.clientWidth, 160, (context, width, height) => {
    const bottom = height - CHART.bottom;
    step = (width - CHART.left - CHART.right) / (to - from);
    const y = number => number ? bottom - (Math.log10(number) + 0.3) / (Math.log10(most) + 0.4) * (bottom - CHART.top) : bottom;
    for (let number = 1; number <= most; number *= 10) {
      gridLine(context, y(number), width);
      yLabel(context, count(number), y(number));
    }
    context.textAlign = "center";
    context.textBaseline = "top";
    for (let power = Math.ceil(from / 10); power <= to / 10; power++) {
      const left = CHART.left + (power * 10 - from) * step;
      context.fillStyle = cssColor("--muted");
      if (left < width - 30) context.fillText(milliseconds(Math.pow(10, power + 3)).replace(".0 ", " "), left, bottom + 7);
    }
    counts.forEach((list, kind) => {
      context.fillStyle = cssColor("--" + OUTCOMES[kind]);
      list.forEach((number, bin) => {
        if (number) context.fillRect(CHART.left + bin * step + kind * step / 3 + 0.5, y(number), Math.max(1, step / 3 - 0.5), bottom - y(number));
      });
    });
  })));
  canvas.addEventListener("pointermove", event => {
    const bin = Math.floor((event.clientX - canvas.getBoundingClientRect().left - CHART.left) / step);
    if (bin < 0 || bin >= to - from) return tip.hide();
    const edge = n => milliseconds(Math.pow(10, (from + n) / 10 + 3));
    tip.show(event.clientX, event.clientY, el("div", {class: "muted"}, `${edge(bin)} to ${edge(bin + 1)}`),
      ...OUTCOMES.map((name, kind) => el("div", {}, dot(`var(--${name})`), name + " " + count(counts[kind][bin]))));
  });
  canvas.addEventListener("pointerleave", () => tip.hide());
  return figure;
}
