// A guest's serial port in xterm.js.
import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";
import "@xterm/xterm/css/xterm.css";
import type { Line, Viewer } from "./line";

export function show(element: HTMLElement, line: Line): Viewer {
  const terminal = new Terminal({ cursorBlink: true, scrollback: 5000, fontFamily: '"DejaVu Sans Mono", monospace' });
  const fit = new FitAddon();
  terminal.loadAddon(fit);
  terminal.open(element);
  const resized = new ResizeObserver(() => fit.fit());
  resized.observe(element);
  terminal.onData((text) => line.write(new TextEncoder().encode(text)));
  terminal.focus();
  return {
    take: (data) => terminal.write(data),
    close() {
      resized.disconnect();
      terminal.dispose();
    },
  };
}
