// A small line chart. Its size is fixed, so that nothing moves when numbers arrive.

import { el, svg } from "./dom.js";

const WIDTH = 300;
const HEIGHT = 84;
const SPAN = 10 * 60 * 1000;

// The next round number: 1, 2 or 5 times a power of ten.
function ceiling(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 5, 10].map((step) => step * power).find((limit) => limit >= value * 0.999);
}

function show(value) {
  return value >= 100 ? Math.round(value).toLocaleString("en") : String(Number(value.toPrecision(2)));
}

// `lines`: [{ name, color, points }]. Draws the last ten minutes; a gap stays a gap. A value above `limit` is marked.
export function chart({ title, unit, least, lines, limit = Infinity }) {
  const values = lines.flatMap((line) => line.points.map((point) => point[1])).filter((value) => value !== null);
  const top = Math.max(least, ceiling(Math.max(...values, least)));
  const end = Math.max(...lines.flatMap((line) => line.points.map((point) => point[0])), 0);
  const start = Math.min(...lines.flatMap((line) => line.points.map((point) => point[0])), end - 60000);
  const span = Math.min(SPAN, end - start);
  const x = (time) => WIDTH - ((end - time) / span) * WIDTH;
  const y = (value) => HEIGHT - 2 - (value / top) * (HEIGHT - 4);
  const drawn = lines.map((line) => {
    let path = "";
    let isOpen = false;
    for (const [time, value] of line.points) {
      if (value !== null) path += `${isOpen ? "L" : "M"}${x(time).toFixed(1)} ${y(value).toFixed(1)}`;
      isOpen = value !== null;
    }
    return svg("path", { d: path, class: `line ${line.color}` });
  });
  const now = lines.map((line) => line.points.at(-1)?.[1] ?? null).filter((value) => value !== null);
  const isAbove = now.some((value) => value > limit);
  const minutes = Math.max(1, Math.round(span / 60000));
  return el(
    "figure",
    { class: isAbove ? "chart warn" : "chart" },
    el(
      "figcaption",
      {},
      el("span", {}, title),
      el("strong", {}, now.length ? `${show(Math.max(...now))}${unit}` : "–"),
    ),
    svg(
      "svg",
      { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img", "aria-label": title },
      [0, 0.5, 1].map((part) => svg("path", { d: `M0 ${y(top * part)}H${WIDTH}`, class: "grid" })),
      limit < top && svg("path", { d: `M0 ${y(limit)}H${WIDTH}`, class: "limit" }),
      drawn,
    ),
    el("div", { class: "scale" }, el("span", {}, `last ${minutes} min`), el("span", {}, `scale: 0 to ${show(top)}${unit}`)),
    isAbove && el("span", { class: "tag warn" }, `above the limit of ${limit}${unit}`),
  );
}
