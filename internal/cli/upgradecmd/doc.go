// Package upgradecmd is holdfast upgrade. It carries out the steps that package upgrade chooses.
package upgradecmd
