// Package datapath is what iod decides in its loop: which disks are open and who may use them, which tables are in
// force, what ends when another host has a disk, and which way leads to a volume that another node may serve. It opens
// no device and no socket, and presents no volume; its caller does, and says within the loop what came of it. iod and
// the simulator of volumes run the same.
//
//	P1  Whoever was refused waits before it asks again, longer each time: a node that has lost a volume costs it no processor.
//	P2  The tables of one Prepare are all ready, or none is, and all volumes go on with their old ones: also when nobody decides in time, or
//	    whoever was to decide has died.
//	P3  What is revoked gets nothing more from here, before anything else. The next import opens it anew.
//	P4  A volume that is being removed gets no other table, and is lent to nobody.
//	P5  No end waits for a disk: what has not stopped after its time fails.
//	P6  What the node's lease allowed ends with it, though nobody asks for that.
//	P7  Whoever waits for a disk that is opened or closed holds up nobody who wants another one.
//	P8  A disk of another node that a volume uses and that has to be opened anew is reported until it is.
//	P9  All disks and volumes of a disk group have one loop, and so one path: see [Placement].
//	P10 Users never get ciphertext: a locked volume has no front. All else works without the key.
package datapath
