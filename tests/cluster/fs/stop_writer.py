"""For test_stop.c: keeps two logs and half a save open, and finishes the save after SIGUSR1."""
import os
import signal
import sys

mount, scratch = sys.argv[1:]
os.chdir(mount)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
old = open("old", "ab", buffering=0)
new = open("new", "ab", buffering=0)
save = open("save", "wb", buffering=0)
old.write(b"1\n")
new.write(b"2\n")
save.write(b"half\n")
os.mkdir(f"{scratch}/written")
signal.sigwait([signal.SIGUSR1])
save.write(b"rest\n")
