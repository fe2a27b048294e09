// A guest's screen in noVNC.
import RFB from "@novnc/novnc";
import type { Line, Viewer } from "./line";

export function show(element: HTMLElement, line: Line): Viewer {
  // noVNC takes anything with the members of a WebSocket.
  const channel = {
    binaryType: "arraybuffer",
    protocol: "",
    readyState: WebSocket.OPEN,
    onopen: null,
    onerror: null,
    onmessage: null as ((message: { data: ArrayBuffer }) => void) | null,
    send: (data: Uint8Array) => line.write(data),
    close: () => line.close(),
  };
  const screen = new RFB(element, channel);
  screen.scaleViewport = true;
  screen.addEventListener("connect", () => screen.focus());
  return {
    take: (data) => channel.onmessage?.({ data: data.slice().buffer }),
    close() {
      screen.disconnect();
      element.replaceChildren();
    },
    sendCtrlAltDel: () => screen.sendCtrlAltDel(),
  };
}
