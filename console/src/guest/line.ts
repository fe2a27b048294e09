// A connection to a guest's screen or serial port, made of calls of the API.
import type { CallOptions } from "@connectrpc/connect";
import type { Api } from "../api";

/** A write has at most so many bytes, since the API bounds requests. */
const mostBytes = 64 << 10;

export class Line {
  private waiting: number[] = [];
  private writing = false;
  private readonly over = new AbortController();

  constructor(
    private readonly api: Api,
    private readonly name: { group: string; token: string },
    private readonly options: CallOptions,
  ) {}

  /** Hands on the guest's output until the connection ends. */
  async read(take: (data: Uint8Array) => void) {
    for (;;) {
      const { data, closed } = await this.api.machine.readGuest(this.name, {
        ...this.options,
        signal: this.over.signal,
      });
      if (data.length > 0) take(data);
      if (closed) return;
    }
  }

  /** Keeps the order: one call at a time, with all that has come meanwhile. */
  write(data: Uint8Array) {
    for (const byte of data) this.waiting.push(byte);
    if (!this.writing) this.flush().catch((error) => this.over.abort(error));
  }

  private async flush() {
    this.writing = true;
    while (this.waiting.length > 0) {
      const data = Uint8Array.from(this.waiting.splice(0, mostBytes));
      await this.api.machine.writeGuest({ ...this.name, data }, this.options);
    }
    this.writing = false;
  }

  close() {
    this.over.abort();
    // If this does not arrive, the node ends a connection that nobody reads.
    this.api.machine.writeGuest({ ...this.name, close: true }, this.options).catch(() => {});
  }
}

/** What a viewer does with a line. */
export interface Viewer {
  take: (data: Uint8Array) => void;
  close: () => void;
  sendCtrlAltDel?: () => void;
}
