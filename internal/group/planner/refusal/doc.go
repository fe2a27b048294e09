// Package refusal says why an administrator's operation can't begin. Dry runs and operations both ask it.
package refusal
