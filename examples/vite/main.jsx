import { StrictMode, useState } from "react";
import { createRoot } from "react-dom/client";
import { useRowbell } from "rowbell/react";

function Changes({ url }) {
  const [lines, setLines] = useState([]);
  const [prefix, setPrefix] = useState("");
  const show = (line) => setLines((earlier) => [line, ...earlier].slice(0, 50));

  // A real application calls a refresher() in these callbacks and in onReady, or uses rowbell/tanstack.
  const { state, error, behindSeconds, isLive } = useRowbell(url, {
    withCredentials: true, // sends cookies also to a gateway on another origin or port
    onChange: ({ op, table, key }) => key.startsWith(prefix) && show(`${op} ${table}/${key}`),
    onReset: (reason) => show(`reset: ${reason}`),
  });

  return (
    <>
      <p role="status">{state}</p>
      {error && <p role="alert">{error.message}</p>}
      {!isLive && !error && (
        <p role="alert">Not live: {behindSeconds ? `the stream is ${behindSeconds} s behind` : "no gateway answers"}.</p>
      )}
      <label>
        Key prefix <input value={prefix} onChange={(event) => setPrefix(event.target.value)} />
      </label>
      <pre role="log" style={{ whiteSpace: "pre-wrap" }}>{lines.join("\n")}</pre>
    </>
  );
}

function App() {
  const [url, setUrl] = useState("/events");
  return (
    <>
      <h1>Rowbell with React</h1>
      <form action={(form) => setUrl(form.get("url"))}>
        <label>
          Stream URL <input name="url" defaultValue={url} />
        </label>
        <button>Connect</button>
      </form>
      <Changes url={url} />
    </>
  );
}

createRoot(document.querySelector("main")).render(
  <StrictMode>
    <App />
  </StrictMode>,
);
