// This file is linked into runc with --wrap=seccomp_attr_set. It makes libseccomp compile a profile into a list of
// comparisons, which is its default, instead of the binary tree that runc requests.
//
// Both forms give every system call the same action. The tree takes twice as long to compile, on every start, exec and
// health check. The list is slower to evaluate, but Linux 5.11 and later skip the filter for the system calls that the
// profile always allows.
#include <seccomp.h>

int __real_seccomp_attr_set(scmp_filter_ctx ctx, enum scmp_filter_attr attr, uint32_t value);

int __wrap_seccomp_attr_set(scmp_filter_ctx ctx, enum scmp_filter_attr attr, uint32_t value)
{
	return attr == SCMP_FLTATR_CTL_OPTIMIZE ? 0 : __real_seccomp_attr_set(ctx, attr, value);
}
