// The hook for React: a stream that is open while a component is mounted. See react.d.ts.
"use client";
import { useEffect, useRef, useState } from "react";
import { connect } from "./rowbell.js";

const CONNECTING = { state: "connecting" };

export function useRowbell(url, options = {}) {
  const [status, setStatus] = useState(CONNECTING);
  const latest = useRef();
  useEffect(() => {
    latest.current = { url, options };
  });

  // Only these values cause a reconnect. Functions and keysByTable are read from the latest render.
  const { tables, share, withCredentials, coalesceMs, spreadMs, silenceMs } = options;
  const dynamic = typeof url === "function";
  const identity = JSON.stringify([dynamic || url, tables, share, withCredentials, coalesceMs, spreadMs, silenceMs]);

  useEffect(() => {
    if (!url) return;
    const observers = {
      onState(state) {
        setStatus({ state });
        latest.current.options.onState?.(state);
      },
      onError(error) {
        setStatus({ state: "unauthorized", error });
        latest.current.options.onError?.(error);
      },
    };
    const current = new Proxy(observers, { get: (own, name) => own[name] ?? latest.current.options[name] });
    const connection = connect(dynamic ? () => latest.current.url() : url, current);
    return () => {
      connection.close();
      setStatus(CONNECTING);
    };
  }, [identity]);

  return status;
}
