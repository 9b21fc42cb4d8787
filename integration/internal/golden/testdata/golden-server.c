// The only program in the image of the golden state directories. It uses no libc, so the image has 2 KB.
//
//   server           prints "done" and exits
//   server FILE...   prints "serving", then answers each request on port 80 with the contents of the files
#include <fcntl.h>
#include <netinet/in.h>
#include <sys/syscall.h>

static long call(long number, long a, long b, long c) {
	__asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c) : "rcx", "r11", "memory");
	return number;
}

#define PRINT(fd, text) call(SYS_write, fd, (long)text, sizeof(text) - 1)

static void answer(long client, char **files) {
	char buffer[4096];
	call(SYS_read, client, (long)buffer, sizeof buffer);
	PRINT(client, "HTTP/1.0 200 OK\r\n\r\n");
	for (; *files; files++) {
		long file = call(SYS_open, (long)*files, O_RDONLY, 0);
		long size = call(SYS_read, file, (long)buffer, sizeof buffer);
		if (size > 0)
			call(SYS_write, client, (long)buffer, size);
		call(SYS_close, file, 0, 0);
	}
	call(SYS_close, client, 0, 0);
}

// stack holds argc, then argv.
void run(char **stack) {
	char **files = stack + 2;
	if (!*files) {
		PRINT(1, "done\n");
		call(SYS_exit, 0, 0, 0);
	}
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = __builtin_bswap16(80)};
	long listener = call(SYS_socket, AF_INET, SOCK_STREAM, 0);
	if (call(SYS_bind, listener, (long)&address, sizeof address) < 0 || call(SYS_listen, listener, 16, 0) < 0)
		call(SYS_exit, 1, 0, 0);
	PRINT(1, "serving\n");
	for (;;)
		answer(call(SYS_accept, listener, 0, 0), files);
}

__asm__(".globl _start\n_start: mov %rsp, %rdi\ncall run");
