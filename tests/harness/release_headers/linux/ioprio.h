#pragma once

// Stands in for the system's header when a release is built. That of Linux 6.1.195 is not valid C++.
#define IOPRIO_WHO_PROCESS 1
#define IOPRIO_CLASS_BE 2
#define IOPRIO_CLASS_SHIFT 13
