// Package nvram keeps what a guest remembers beside its disks: the variables of its UEFI, and the state of its TPM.
// QEMU and swtpm work on files in the guest's run directory. A keeper process saves these to a small volume
// (docs/design/guest-state.md).
//
//	S1  a volume that is empty or damaged is an error, and never stands for a new guest
//	S2  a power cut at any moment leaves the state before a save, or the state after it
//	S3  the guest gets no answer of its TPM before the volume has what the command has changed
//	S4  nothing is saved before the guest runs, so the target of a migration writes nothing
//	S5  variables without a header never replace ones that have it: OVMF erases it for a moment when it compacts them,
//	    and does not recover them from that state
package nvram
