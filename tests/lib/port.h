/* port.h: TCP ports for test programs that run side by side. The functions fail the running test
 * when no port is free. */
#ifndef TALLY_TESTS_LIB_PORT_H
#define TALLY_TESTS_LIB_PORT_H

/* A free TCP port on loopback. No other test program gets it before this process ends, also while
 * nothing listens on it. */
int free_port(void);
/* "127.0.0.1:PORT" of such a port. */
void free_address(char address[64]);
/* A socket that listens on such a port. The caller closes it; the port stays reserved. */
int listen_on_free_port(int *port);

#endif
