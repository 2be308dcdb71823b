"""Runs on the client. A PLACE is HOST/SHARE.

write PLACE FILE                appends numbered lines through one open file, as a Workload
rewrite PLACE FILE              does the same, but opens the file again after an error
exclude PLACE OTHER_PLACE FILE  prints whether an open keeps another one out
"""

import select
import sys

from samba import NTSTATUSError, credentials, ntstatus
from samba.dcerpc import security
from samba.samba3 import libsmb_samba_internal as libsmb
from samba.samba3 import param

OPEN_OR_CREATE = 3
WRITE_THROUGH = 2
SHARE_NOTHING, SHARE_ALL = 0, 7
TIMEOUT_MS = 60_000  # as on Windows
STEP_S = 0.05


def open_file(place, name, share_access):
    settings = param.get_context()
    settings.load("/dev/null")
    user = credentials.Credentials()
    user.guess(settings)
    user.parse_string("ada%secret")
    user.set_kerberos_state(credentials.DONT_USE_KERBEROS)
    connection = libsmb.Conn(*place.split("/"), settings, user)
    connection.settimeout(TIMEOUT_MS)
    return connection, connection.create(name, CreateDisposition=OPEN_OR_CREATE, CreateOptions=WRITE_THROUGH,
                                         DesiredAccess=security.SEC_FILE_WRITE_DATA, ShareAccess=share_access)


def write(place, name, reopens):
    connection, file = open_file(place, name, SHARE_ALL)
    number, offset = 1, 0
    while not select.select([sys.stdin], [], [], STEP_S)[0]:
        line = f"{number}\n".encode()
        try:
            if not connection:
                connection, file = open_file(place, name, SHARE_ALL)
            connection.write(file, line, offset)
        except NTSTATUSError:
            if not reopens:
                raise
            connection = None
            continue
        print(number, flush=True)
        number, offset = number + 1, offset + len(line)
    connection.close(file)


def exclude(place, other_place, name):
    connection, file = open_file(place, name, SHARE_NOTHING)
    try:
        open_file(other_place, name, SHARE_NOTHING)
        print("admitted")
    except NTSTATUSError as error:
        if error.args[0] != ntstatus.NT_STATUS_SHARING_VIOLATION:
            raise
        print("refused")
    connection.close(file)


if sys.argv[1] == "exclude":
    exclude(*sys.argv[2:])
else:
    write(*sys.argv[2:], reopens=sys.argv[1] == "rewrite")
