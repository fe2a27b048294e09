// Numbers and times as people read them.
import type { Duration } from "@bufbuild/protobuf/wkt";

const digits = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
export const number = (n: number) => digits.format(n);

export function bytes(value: number | bigint): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let n = Number(value);
  while (n >= 1000 && units.length > 1) {
    n /= 1024;
    units.shift();
  }
  return `${number(n)} ${units[0]}`;
}

export function seconds(s: number): string {
  if (s > 0 && s < 1) return `${number(s * 1000)} ms`;
  if (s < 120) return `${number(s)} s`;
  return s < 7200 ? `${Math.round(s / 60)} min` : `${number(s / 3600)} h`;
}

/** How long ago a time was, roughly. */
export function age(ms: number | bigint): string {
  const minutes = Math.max(1, Math.round((Date.now() - Number(ms)) / 60_000));
  if (minutes < 120) return `${minutes} min`;
  return minutes < 48 * 60 ? `${Math.round(minutes / 60)} h` : `${Math.round(minutes / (24 * 60))} days`;
}

export const duration = (d?: Duration) => (d ? seconds(Number(d.seconds) + d.nanos / 1e9) : "–");

const clock = new Intl.DateTimeFormat("en", { timeStyle: "medium", hourCycle: "h23" });
const day = new Intl.DateTimeFormat("en", { month: "short", day: "numeric" });

/** The time of day, with the day unless it is today. */
export function time(ms: number | bigint): string {
  const at = new Date(Number(ms));
  return (at.toDateString() === new Date().toDateString() ? "" : `${day.format(at)}, `) + clock.format(at);
}

const dayOfYear = new Intl.DateTimeFormat("en", { dateStyle: "medium" });

/** For what may be years old. */
export const dated = (ms: number) => `${dayOfYear.format(ms)}, ${clock.format(ms)}`;
