# The boot sector of a guest that needs no kernel. It writes the numbers 1, 2, ... into one sector each, 64 KiB apart from
# 1 MiB on, and sends a byte to its serial port after each. It halts after an error.
	.code16
	xor %ax, %ax
	mov %ax, %ds
	sti
next:	hlt			# until the timer's next tick
	incl number
	addl $128, sector
	mov $0x4300, %ax	# extended write
	mov $0x80, %dl
	mov $packet, %si
	int $0x13
	jc failed
	mov $0x3f8, %dx
	out %al, %dx
	jmp next
failed:	cli
	hlt

packet:	.word 16, 1, number, 0	# its size, the number of sectors, and their address
sector:	.quad 2048 - 128
	.org 510
	.word 0xaa55
number:	.long 0			# the memory behind the boot sector is zero
