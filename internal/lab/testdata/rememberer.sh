#!/bin/sh -e
# rememberer.sh IMAGE writes a disk from which UEFI boots rememberer.c. It needs gcc and qemu-img.
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
mkdir -p "$work/disk/EFI/BOOT"
echo 'SECTIONS {
	.text 0x1000 : { *(.text* .rodata*) }
	.data ALIGN(0x1000) : { *(.data*) }
	.reloc ALIGN(0x1000) : { *(.reloc) }
}' >"$work/script"
gcc -O1 -mabi=ms -mno-red-zone -mgeneral-regs-only -ffreestanding -fpie -fno-stack-protector -fno-strict-aliasing \
	-c -o "$work/object" "${0%.sh}.c"
ld -T "$work/script" -e start -o "$work/program" "$work/object"
objcopy -j .text -j .data -j .reloc -O pei-x86-64 --subsystem efi-app "$work/program" "$work/disk/EFI/BOOT/BOOTX64.EFI"
qemu-img convert -O raw "fat:floppy:$work/disk" "$1"
