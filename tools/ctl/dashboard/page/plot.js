import {element, patch} from './dom.js';
import {ago, seconds} from './format.js';

const SPANS_S = [60, 120, 240, 600];  // the time axis takes the first that holds all samples
const GAP_S = 10;  // samples that are further apart are not joined

/** @param {string} name of a variable of style.css */
const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();

/** Lines over time, below a legend with their present values. */
export class Plot {
  /**
   * @param {HTMLElement} parent
   * @param {(value: Figure) => string} format
   * @param {{label: string, field: keyof Rates, tone: Tone}[]} lines
   * @param {{binary?: boolean}} axis binary: the ticks are multiples of a power of two
   */
  constructor(parent, format, lines, {binary = false} = {}) {
    this.format = format;
    this.lines = lines;
    this.binary = binary;
    this.legend = element('div.legend');
    const canvas = document.createElement('canvas');
    parent.append(this.legend, element('div.plot', window.Chart ? canvas : 'voldctl was built without Chart.js.'));
    this.chart = window.Chart && new window.Chart(canvas, {type: 'line', options: this.options([])});
  }

  /** @param {Sample[]} history oldest first */
  show(history) {
    const present = history.filter((sample) => sample.age_ms < GAP_S * 1000).pop();
    patch(this.legend, this.lines.map(({label, field, tone}) => element(`span.${tone}`,
      element('strong', this.format(present && present[field])), ' ', element('small', label))));
    if (!this.chart) return;
    this.chart.data.datasets = this.lines.map(({label, field, tone}) => ({
      label,
      data: history.map((sample) => ({x: -sample.age_ms / 1000, y: sample[field]})),
      borderColor: colour(tone),
      backgroundColor: `${colour(tone)}20`,
      borderWidth: 1.5,
      pointRadius: 0.5,
      fill: true,
      spanGaps: GAP_S,
    }));
    this.chart.options = this.options(history);
    this.chart.update();
  }

  /** @param {Sample[]} history */
  options(history) {
    const spanS = SPANS_S.find((span) => history.every((each) => each.age_ms <= span * 1000)) || Math.max(...SPANS_S);
    const peak = Math.max(4, ...history.flatMap((sample) => this.lines.map(({field}) => sample[field] || 0)));
    const stepSize = this.binary ? 2 ** Math.ceil(Math.log2(peak / 4)) : undefined;
    const ticks = {color: colour('muted'), font: {size: 11}, maxRotation: 0};
    /** @param {number} x */
    const timeLabel = (x) => x === 0 ? 'now' : `−${seconds(-x)}`;
    /** @typedef {{parsed: {x: number, y: number}, dataset: {label: string}}} Point */
    const callbacks = {
      title: (/** @type {Point[]} */ [point]) => ago(-point.parsed.x * 1000),
      label: (/** @type {Point} */ point) => `${this.format(point.parsed.y)} ${point.dataset.label}`,
    };
    return {
      animation: false,
      maintainAspectRatio: false,
      interaction: {mode: 'index', intersect: false},
      plugins: {legend: {display: false}, tooltip: {callbacks}},
      scales: {
        x: {
          type: 'linear', min: -spanS, max: 0,
          grid: {display: false, drawBorder: false},
          ticks: {...ticks, stepSize: spanS / 4, callback: timeLabel},
        },
        y: {
          min: 0, suggestedMax: peak,
          grid: {color: colour('line'), drawBorder: false},
          ticks: {...ticks, stepSize, maxTicksLimit: 5, callback: this.format},
        },
      },
    };
  }
}
