/* port.h: allocates TCP ports for test programs that run in parallel. The functions fail the
 * running test when no port is free. */
#ifndef TALLY_TESTS_LIB_PORT_H
#define TALLY_TESTS_LIB_PORT_H

/* Returns a free TCP port on loopback. The port stays reserved against other test programs until
 * this process ends, even while nothing listens on it. */
int free_port(void);
/* Formats "127.0.0.1:PORT" with a port from free_port. */
void free_address(char address[64]);
/* Returns a socket that listens on a newly reserved port. The caller closes the socket, and the
 * port stays reserved. */
int listen_on_free_port(int *port);

#endif
