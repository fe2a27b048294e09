// Package recipe reads recipes, checks what a user gives to one, and makes the groups of the service. It knows no
// machine: package service decides what is to be done, and package servicehost does it.
//
//	P1  a user's value never becomes structure: it goes into parsed texts, and to scripts as a variable
//	P2  a value that is not of its parameter's kind reaches neither a group nor a script
//
// docs/reference/recipes.md describes the format.
package recipe
