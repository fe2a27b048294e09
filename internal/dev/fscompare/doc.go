// Package fscompare makes the same random system calls on plain XFS and on two nodes of a cluster file system, and
// demands equal results. Each side has four programs: p0 and p1 run on one node, p2 and p3 on the other.
//
// The caller provides both file systems, and starts the programs, which call Serve. Nobody else may use the file
// systems, since some calls fill them.
//
//	FC1  Only the differences in differences.go are tolerated. Each quotes the manual.
//	FC2  Where XFS itself may answer in several ways, a call returns what the answer means to a program.
//	FC3  Each part of a sequence is a sequence. So one that fails can be shortened.
//	FC4  No call changes anything outside the directory of its sequence: no drawn path is absolute or has "..".
package fscompare
