// Curves from the history that the answering node keeps.
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { number } from "../format";
import type { QueryHistoryResponse } from "../gen/console_pb";
import { Role } from "../gen/objects_pb";
import { live, may } from "../live";
import { useQuery } from "../query";
import { t } from "../text";
import { Answer, Card, Choice, Quiet } from "./basics";

export interface Metric {
  title: string;
  name: string;
  labels?: Record<string, string>;
  unit?: (value: number) => string;
}

/** Okabe and Ito's colours, and dashes for those who can't tell them apart either. */
const colours = ["#2b8fd6", "#d98e00", "#009e73", "#cc79a7", "#d55e00", "#8d8d8d"];
const dashes = [[], [8, 4], [2, 4]];
const height = 170;

function Plot({ metric, data }: { metric: Metric; data: QueryHistoryResponse }) {
  const place = useRef<HTMLDivElement>(null);
  const unit = metric.unit ?? number;
  const { title } = metric;
  const fixed = Object.keys(metric.labels ?? {}).join();
  useEffect(() => {
    const element = place.current;
    if (!element) return undefined;
    const style = () => getComputedStyle(element);
    const line = { stroke: () => style().borderTopColor, width: 1 };
    const axis = { stroke: () => style().color, grid: line, ticks: line };
    const series = data.curves.map((c, i) => ({
      label:
        Object.keys(c.labels)
          .toSorted()
          .filter((k) => !fixed.split(",").includes(k))
          .map((k) => c.labels[k])
          .join(" ") || title,
      stroke: colours[i % colours.length],
      dash: dashes[i % dashes.length],
      width: 2,
      points: { show: c.values.filter(Number.isFinite).length < 10 },
      value: (_: uPlot, v: number | null) => (v === null ? "–" : unit(v)),
    }));
    const times = (data.curves[0]?.values ?? []).map((_, i) => Number(data.startMs + BigInt(i) * data.stepMs) / 1000);
    const plot = new uPlot(
      {
        width: element.clientWidth,
        height,
        series: [{ label: t.history.time }, ...series],
        scales: { y: { range: (_, __, most) => [0, most * 1.1 || 1] } },
        axes: [axis, { ...axis, size: 72, values: (_, ticks) => ticks.map(unit) }],
      },
      [times, ...data.curves.map((c) => c.values.map((v) => (Number.isNaN(v) ? null : v)))],
      element,
    );
    const resized = new ResizeObserver(() => plot.setSize({ width: element.clientWidth, height }));
    resized.observe(element);
    return () => {
      resized.disconnect();
      plot.destroy();
    };
  }, [data, unit, title, fixed]);
  const values = data.curves.flatMap((c) => c.values).filter(Number.isFinite);
  if (values.length === 0) return <Quiet>{t.history.empty}</Quiet>;
  const summary = t.history.summary(title, unit(Math.min(...values)), unit(Math.max(...values)));
  return <div ref={place} class="plot" role="img" aria-label={summary} />;
}

function Chart({ metric, seconds }: { metric: Metric; seconds: number }) {
  const request = { metric: `holdfast_${metric.name}`, labels: metric.labels, seconds };
  const curves = useQuery(JSON.stringify(request), (api, o) => api.history.query(request, o), 30_000);
  return (
    <div>
      <h3>{metric.title}</h3>
      <Answer of={curves}>{(data) => <Plot metric={metric} data={data} />}</Answer>
    </div>
  );
}

export function History({ of }: { of: Metric[] }) {
  const [range, setRange] = useState("3600");
  if (!may(Role.GUEST)) return null;
  return (
    <Card
      title={t.history.title}
      tools={<Choice label={t.history.range} value={range} options={Object.entries(t.history.ranges)} set={setRange} />}
    >
      <Quiet>{t.history.from(live.status?.source?.node ?? "")}</Quiet>
      <div class="charts">
        {of.map((m) => (
          <Chart key={m.title} metric={m} seconds={Number(range)} />
        ))}
      </div>
    </Card>
  );
}
