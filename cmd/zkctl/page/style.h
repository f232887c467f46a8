// The fixed start of the status page.
#pragma once

namespace cantle::zkctl {

constexpr const char* kPageHead = R"(<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<style>
:root { color-scheme: light dark; --page: #f4f6f8; --card: #fff; --text: #1c2430; --muted: #5b6675; --line: #dfe3e9;
  --good: #17753f; --busy: #1f62c4; --warn: #9a5b00; --bad: #c0262d }
@media (prefers-color-scheme: dark) {
  :root { --page: #11151b; --card: #1a2029; --text: #e3e8ef; --muted: #98a3b3; --line: #2d3643;
    --good: #56c786; --busy: #74adff; --warn: #e8b04a; --bad: #ff8080 }
}
body { max-width: 76rem; margin: 0 auto; padding: 1.5rem 1rem; background: var(--page); color: var(--text);
  font: 14px/1.5 system-ui, sans-serif }
h1, h2, p, li, code { overflow-wrap: anywhere }
h1 { margin: 0; font-size: 1.7rem }
h2 { margin: 0 0 .4rem; font-size: 1.05rem }
p, ul { margin: .3rem 0 }
ul { padding-left: 1.2rem }
p, th, summary, dt { color: var(--muted) }
li p:first-child { color: var(--text) }
section, dl div { padding: .9rem 1.1rem; background: var(--card); border: 1px solid var(--line); border-radius: 8px }
section { margin-top: 1rem }
dl { display: grid; grid-template-columns: repeat(auto-fit, minmax(9rem, 1fr)); gap: 1rem; margin: 1rem 0 0 }
dd { margin: 0; font-size: 1.5rem; font-weight: 600 }
summary { cursor: pointer }
code { display: inline-block; min-width: 10rem; max-width: 24rem; font: 12px ui-monospace, monospace;
  white-space: pre-wrap; unicode-bidi: isolate }
table { width: 100%; border-collapse: collapse; font-variant-numeric: tabular-nums }
th, td { padding: .4rem 1.1rem .4rem 0; text-align: left; vertical-align: baseline }
th { font-size: 12px; white-space: nowrap }
td { border-top: 1px solid var(--line) }
.number { text-align: right; white-space: nowrap }
.scroll { overflow-x: auto }
.badge { display: inline-block; margin: 1px 0; padding: 0 .55rem; border-radius: 1rem; font-size: 12px; font-weight: 600;
  vertical-align: middle; white-space: nowrap; background: color-mix(in srgb, currentColor 12%, transparent) }
.strip { display: flex; flex-wrap: wrap; gap: 2px; margin: .6rem 0 }
.strip span { flex: 1 0 8px; max-width: 4rem; height: 14px; border-radius: 3px; background: currentColor }
.good { color: var(--good) } .busy { color: var(--busy) } .warn { color: var(--warn) } .bad { color: var(--bad) }
</style>
)";

}  // namespace cantle::zkctl
