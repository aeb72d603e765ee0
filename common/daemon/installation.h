// installation: the name of the installation that this process serves, as "DATABASE/SOURCE". The alert rules tell
// installations apart by it, so it comes from the database: the processes of one installation may use different URLs.
#pragma once

struct db_conn;

// Asks on a connection that is up. After a failure, the name stays as it was.
void installation_ask(struct db_conn *conn);
bool installation_is_known(void);
const char *installation_name(void); // "unknown" until the first answer
