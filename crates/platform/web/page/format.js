// Numbers, sizes and times as people read them. A value that is not known is a dash.

const SIZE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

const orDash = (format) => (value) => (value == null ? "–" : format(Number(value)));

/** A number with about three digits. */
export const short = orDash((number) => {
  const [value, unit] = number >= 1e9 ? [number / 1e9, " G"] : number >= 1e6 ? [number / 1e6, " M"]
    : number >= 1e4 ? [number / 1e3, " k"] : [number, ""];
  return value.toLocaleString("en", { maximumSignificantDigits: value >= 1000 ? 4 : 3 }) + unit;
});

/** A function that writes a number with this unit. */
export const withUnit = (unit) => orDash((number) => `${short(number)} ${unit}`);
export const perSecond = withUnit("/s");
export const milliseconds = withUnit("ms");

export const size = orDash((bytes) => {
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), SIZE_UNITS.length - 1);
  return `${(bytes / 1024 ** power).toFixed(power === 0 ? 0 : 1)} ${SIZE_UNITS[power]}`;
});

export const sizePerSecond = orDash((bytes) => `${size(bytes)}/s`);

/** A number of milliseconds, in the unit that suits it. */
export const duration = orDash((ms) => {
  const units = [[86_400_000, "days"], [3_600_000, "h"], [60_000, "min"]];
  const [unitMs, unit] = units.find(([unitMs]) => ms >= 2 * unitMs) ?? (ms >= 1000 ? [1000, "s"] : [1, "ms"]);
  return `${short(ms / unitMs)}\u00a0${unit}`;
});

/** A time in UTC, from milliseconds since 1970 or from a text in ISO 8601. */
export const utc = (time) => new Date(time).toJSON()?.replace("T", " ").replace(/\.\d+Z$/, " UTC") ?? String(time);

/** "1 topic" or "2 topics". */
export const counted = (count, noun) => `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;
