"""The load of bench/sse_rows.sh: rows.py PORT GATEWAY_PID DATABASE_URL STREAMS EVENTS. Prints name=value lines."""
import os, pathlib, socket, subprocess, sys

port, pid, database_url = sys.argv[1:4]
stream_count, event_count = map(int, sys.argv[4:])


def proc_field(file, index):
    return int(pathlib.Path("/proc", pid, file).read_text().split()[index])


def read_until(stream, text):
    received = b""
    while text not in received:
        received += stream.recv(4096) or sys.exit("the gateway closed a stream")


def follow(row):
    stream = socket.create_connection(("127.0.0.1", port), timeout=120)
    stream.sendall(b"GET /events?subject=posts/%d HTTP/1.1\r\nHost: x\r\nX-Rowbell-Scopes: acme\r\n\r\n" % row)
    read_until(stream, b"\nid: ")
    return stream


first = follow(0)
pages = proc_field("statm", 1)
others = [follow(row) for row in range(1, stream_count + 1)]
print(f"idle_kib={(proc_field('statm', 1) - pages) * os.sysconf('SC_PAGESIZE') / 1024 / len(others):.3f}")

# Only the last event is for a row that a stream follows.
cpu_ns = proc_field("schedstat", 0)
subprocess.check_output(["psql", "-X", database_url, "-c", f"""
    insert into rowbell.stream_log (stream_id, position, prev, event_seq, scope, name, key, op)
    select 1, newest + i, newest + i - 1, i, 'acme', 'posts', case i when {event_count} then '0' else i || 'x' end, 'update'
      from (select max(position) as newest from rowbell.stream_log) l, generate_series(1, {event_count}) as i"""])
read_until(first, b"event: change")
print(f"cpu_us={(proc_field('schedstat', 0) - cpu_ns) / 1000 / event_count:.2f}")
