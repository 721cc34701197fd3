// A time series plot, drawn with uPlot.
import uPlot from 'uplot';
import {useEffect, useRef} from 'preact/hooks';
import {html} from '../ui/html.js';
import {onThemeChange} from '../ui/theme.js';
import {plotSamples, sampleMs} from './rates.js';

// resolveColor resolves a CSS variable, which a canvas cannot use. Its light or dark value is only known once an
// element uses it.
const resolveColor = (box, name) => () => {
  box.style.color = `var(${name})`;
  const resolved = getComputedStyle(box).color;
  box.style.color = '';
  return resolved;
};

// Plot draws columns (times first) as lines, at the width of its container. series is [[name, color variable]],
// show formats a value, and binary puts the ticks at powers of two. whole is for counts, which have no ticks at
// fractions. With barSeconds, two series are drawn as bars for periods of that length. summary follows the title.
// The time axis has five minutes, or with allTimes as many more as the columns have.
export function Plot({title, summary, columns, series, ...style}) {
  const {show} = style;
  const box = useRef(), plot = useRef();
  const latest = useRef(columns);
  latest.current = columns;
  useEffect(() => {
    const container = box.current; // the ref is cleared before the cleanup runs
    const draw = () => {
      plot.current?.destroy();
      plot.current = new uPlot(options(container, series, style), latest.current, container);
    };
    draw();
    const observer = new ResizeObserver(() => plot.current.setSize({width: container.clientWidth, height}));
    observer.observe(container);
    const stop = onThemeChange(draw);
    return () => {
      observer.disconnect();
      stop();
      plot.current.destroy();
    };
  }, []);
  useEffect(() => {
    plot.current.setData(columns);
    // Without a pointer in the plot, its legend shows the latest values.
    if (plot.current.cursor.left < 0) plot.current.setLegend({idx: columns[0].length - 1});
  }, [columns]);
  const last = series.map(([name], i) => `${name} ${show(columns[i + 1].at(-1) ?? null)}`).join(', ');
  return html`
    <figure class="plot">
      <figcaption>${title} ${summary && html`<span class="muted small">${summary}</span>`}</figcaption>
      <div ref=${box} role="img" aria-label=${`${title}: ${last}`}></div>
    </figure>`;
}

const height = 160;

const clock = (t) =>
  new Date(t * 1000).toLocaleTimeString([], {hour: '2-digit', minute: '2-digit', hourCycle: 'h23'});

// isolatedPoints returns the indexes of values between two gaps, which a line would not show.
const isolatedPoints = (column) => column.map((_, i) => i)
  .filter((i) => column[i] != null && column[i - 1] == null && column[i + 1] == null);

// timeSteps are in seconds. They are whole minutes, because the labels show no seconds.
const timeSteps = [60, 120, 300, 600, 900, 1800];

const powersOfTwo = Array.from({length: 45}, (_, i) => 2 ** i);

const wholeSteps = Array.from({length: 19}, (_, i) => [1, 2, 5].map((n) => n * 10 ** i)).flat();

function options(box, series, {show, binary, whole, allTimes, barSeconds = 0}) {
  const axis = {
    stroke: resolveColor(box, '--muted'), grid: {stroke: resolveColor(box, '--line'), width: 1}, ticks: {show: false},
  };
  const span = plotSamples * sampleMs / 1000;
  const timeRange = ({data: [times]}) => {
    const end = times.at(-1) ?? Date.now() / 1000, start = allTimes ? times[0] ?? end : end;
    return [Math.min(start, end - span) - barSeconds / 2, end + barSeconds / 2];
  };
  return {
    width: box.clientWidth, height,
    cursor: {y: false, drag: {x: false, y: false}},
    scales: {
      // The span has a minimum, so that the first few samples are not stretched.
      x: {range: timeRange},
      y: {range: (_, min, max) => [0, max > 0 ? max * 1.1 : 1]},
    },
    axes: [
      {...axis, size: 30, space: 45, incrs: timeSteps, values: (_, times) => times.map(clock)},
      {
        ...axis, size: 74, incrs: binary ? powersOfTwo : whole ? wholeSteps : undefined,
        values: (_, values) => values.map(show),
      },
    ],
    series: [
      {label: 'time', value: (_, t) => (t ? new Date(t * 1000).toLocaleTimeString() : '–')},
      ...series.map(([label, variable], n) => ({
        label, stroke: resolveColor(box, variable), width: 2, value: (_, v) => show(v ?? null),
        points: {show: true, size: 4, filter: (u, i) => isolatedPoints(u.data[i])},
        ...(barSeconds && {
          width: 0, fill: resolveColor(box, variable), points: {show: false},
          paths: uPlot.paths.bars({size: [0.42], align: n === 0 ? -1 : 1}),
        }),
      })),
    ],
  };
}
