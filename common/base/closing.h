// closing: closes an object whose parts close asynchronously. After the last part, it frees the object and calls back.
//
//   struct closing *closing = closing_begin(store_free, store, on_closed, arg);
//   closing_handle(closing, &store->timer);
//   db_conn_close(store->conn, closing_done, closing_add(closing));
//   closing_done(closing); // matches closing_begin
#pragma once

struct closing;

// At the end, release(object) is called, then on_closed(arg). Both may be NULL. The closing frees itself.
struct closing *closing_begin(void (*release)(void *object), void *object, void (*on_closed)(void *arg), void *arg);
// Closes a libuv handle of any type and waits for it. Overwrites the handle's data.
void closing_handle(struct closing *closing, void *handle);
// Waits for one more call of closing_done. Returns closing.
struct closing *closing_add(struct closing *closing);
void closing_done(void *arg); // arg is the closing
