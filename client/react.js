// Hooks for React: they follow a stream or a row while a component is mounted. See react.d.ts.
"use client";
import { useEffect, useRef, useState } from "react";
import { connect, refresher } from "./rowbell.js";

const CONNECTING = { state: "connecting", behindSeconds: 0, isLive: true };

export function useRowbell(url, options = {}) {
  const [status, setStatus] = useState(CONNECTING);
  const latest = useRef();
  useEffect(() => {
    latest.current = { url, options };
  });

  // Only these values cause a reconnect. Functions and keysByTable are read from the latest render.
  const { tables, subjects, share, withCredentials, coalesceMs, spreadMs, silenceMs } = options;
  const dynamic = typeof url === "function";
  const values = [tables, subjects, share, withCredentials, coalesceMs, spreadMs, silenceMs];
  const identity = JSON.stringify([dynamic || url, values]);

  useEffect(() => {
    if (!url) return;
    const observers = {
      onState(state) {
        setStatus(({ behindSeconds, isLive }) => ({ state, behindSeconds, isLive }));
        latest.current.options.onState?.(state);
      },
      onError(error) {
        setStatus((before) => ({ ...before, state: "unauthorized", error }));
        latest.current.options.onError?.(error);
      },
      onLive(isLive) {
        setStatus((before) => ({ ...before, isLive }));
        latest.current.options.onLive?.(isLive);
      },
      onBehind(behindSeconds) {
        setStatus((before) => ({ ...before, behindSeconds }));
        latest.current.options.onBehind?.(behindSeconds);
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

export function useRow(rows, subject, refetch) {
  const latest = useRef();
  useEffect(() => {
    latest.current = subject ? refetch : undefined;
    return () => (latest.current = undefined);
  });
  // One refresher serves all subjects, so that a slow answer for the previous row cannot replace the present row.
  const [refresh] = useState(() => refresher((reason) => latest.current?.(reason)));
  useEffect(() => {
    if (subject) return rows.watch(subject, refresh);
  }, [rows, subject]);
}
