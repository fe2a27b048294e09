// A window on a drawing: it fits the drawing in, zooms and pans.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { t } from "../text";

export interface Size {
  width: number;
  height: number;
}

/** Unless somebody zooms out, a drawing gets no smaller than this. The rest is panned to. */
export const readable = 0.7;
/** A pointer that moves further is dragging. */
const clickPixels = 5;
const zoomStep = 1.25;
const [leastZoom, mostZoom] = [0.1, 2.5];

/** The room of a frame. One that does not fill the page grows with its drawing, up to most of the window. */
function useRoom(frame: { current: HTMLElement | null }, fill?: boolean): Size | undefined {
  const [room, setRoom] = useState<Size>();
  useLayoutEffect(() => {
    const element = frame.current;
    if (!element) return undefined;
    // Scroll bars are left out of it: they come and go with the scale.
    const measure = () =>
      setRoom({ width: element.offsetWidth - 2, height: (fill ? element.offsetHeight : innerHeight * 0.75) - 2 });
    const resized = new ResizeObserver(measure);
    resized.observe(element);
    measure();
    return () => resized.disconnect();
  }, [frame, fill]);
  return room;
}

export function Viewport(p: {
  label: string;
  fill?: boolean;
  draw: (room: Size) => { size: Size; drawing: ComponentChildren };
}) {
  const frame = useRef<HTMLDivElement>(null);
  const room = useRoom(frame, p.fill);
  const [zoom, setZoom] = useState<number | "whole">();
  const { size, drawing } = room ? p.draw(room) : { size: { width: 1, height: 1 }, drawing: null };
  const whole = room ? Math.min(1, room.width / size.width, room.height / size.height) : 1;
  const scale = zoom === "whole" ? whole : (zoom ?? Math.max(whole, readable));

  // The middle of the window stays where it is. At first that is the middle of the drawing's top.
  const middleRef = useRef({ x: 0.5, y: 0 });
  const ready = !!room;
  useLayoutEffect(() => {
    const element = frame.current;
    element?.scrollTo(
      middleRef.current.x * element.scrollWidth - element.clientWidth / 2,
      middleRef.current.y * element.scrollHeight - element.clientHeight / 2,
    );
  }, [scale, ready]);
  function zoomBy(factor: number) {
    const element = frame.current;
    if (!element) return;
    middleRef.current = {
      x: (element.scrollLeft + element.clientWidth / 2) / element.scrollWidth,
      y: (element.scrollTop + element.clientHeight / 2) / element.scrollHeight,
    };
    setZoom(Math.min(mostZoom, Math.max(leastZoom, scale * factor)));
  }

  // Fingers and keys pan by scrolling. A pinch on a touchpad arrives as the wheel with Ctrl.
  function wheel(e: WheelEvent) {
    if (!e.ctrlKey && !e.metaKey) return;
    e.preventDefault();
    zoomBy(zoomStep ** Math.max(-1, Math.min(1, -e.deltaY / 50)));
  }
  const dragRef = useRef({ x: 0, y: 0, way: 0 });
  function drag(e: PointerEvent) {
    if (e.pointerType !== "mouse" || e.buttons !== 1) return;
    const { x, y, way } = dragRef.current;
    frame.current?.scrollBy(x - e.clientX, y - e.clientY);
    dragRef.current = { x: e.clientX, y: e.clientY, way: way + Math.hypot(x - e.clientX, y - e.clientY) };
  }
  // A box moves with the pointer, so a drag would end as a click on it. A key's click has no detail.
  function clicked(e: MouseEvent) {
    if (e.detail > 0 && dragRef.current.way > clickPixels) e.stopPropagation();
  }

  return (
    <div class="viewport">
      <div
        ref={frame}
        class={p.fill ? "frame fill" : "frame"}
        role="group"
        aria-label={p.label}
        tabIndex={0}
        onWheel={wheel}
        onPointerDown={(e) => (dragRef.current = { x: e.clientX, y: e.clientY, way: 0 })}
        onPointerMove={drag}
        onClickCapture={clicked}
      >
        <div class="sheet" style={{ width: `${size.width * scale}px`, height: `${size.height * scale}px` }}>
          <div class="graph" style={{ width: `${size.width}px`, height: `${size.height}px`, scale: String(scale) }}>
            {drawing}
          </div>
        </div>
      </div>
      {(p.fill || whole < 1) && (
        <div class="row small end">
          <button aria-label={t.map.zoomOut} onClick={() => zoomBy(1 / zoomStep)}>
            −
          </button>
          <button aria-label={t.map.zoomIn} onClick={() => zoomBy(zoomStep)}>
            +
          </button>
          <button onClick={() => setZoom("whole")}>{t.map.fit}</button>
        </div>
      )}
    </div>
  );
}
