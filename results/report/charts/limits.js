// Adds the limits on latency to a chart.

import {color} from "../colors.js";

/** @typedef {import("./time-chart.js").Layer} Layer */

const DASH = [6, 4];

/** @param {Layer} layer @param {{seconds: number, name: string, color: string}[]} limits @returns {Layer} */
export function withLatencyLimits(layer, limits) {
  const shown = limits.filter(({seconds}) => layer.scale.share(seconds) > 0 && layer.scale.share(seconds) <= 1);
  return {
    ...layer,
    legend: [...layer.legend, ...shown.map(limit => ({...limit, dash: DASH}))],
    draw(plot) {
      layer.draw(plot);
      const {context, left, right, y} = plot;
      context.setLineDash(DASH);
      context.lineWidth = 2;
      for (const limit of shown) {
        context.strokeStyle = color(limit.color);
        context.stroke(new Path2D(`M${left} ${Math.round(y(limit.seconds))}H${right}`));
      }
    },
  };
}
