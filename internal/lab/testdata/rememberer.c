// A UEFI program that counts in a variable and in the TPM's memory. It prints only what both have acknowledged:
//
//	v3 1, found 12 12, now 15 15.
//
// Those are whether the processor has x86-64-v3, and then the variable and the TPM at the boot and now.
// After the key r it lets the variable rest, and prints "resting". After w the variable catches up, and counts on.
#include <cpuid.h>
#include <stdint.h>

// Tables and protocols are arrays of pointers. These are the places of those that are used.
enum { CON_IN = 6, CON_OUT = 8, RUNTIME_SERVICES = 11, BOOT_SERVICES = 12 };
enum { READ_KEY = 1, OUTPUT_STRING = 1, SUBMIT_COMMAND = 3, GET_VARIABLE = 9, SET_VARIABLE = 11 };
enum { CREATE_EVENT = 10, SET_TIMER = 11, WAIT_FOR_EVENT = 12, SET_WATCHDOG_TIMER = 32, LOCATE_PROTOCOL = 40 };

typedef uint64_t (*function)(uint64_t, uint64_t, uint64_t, uint64_t, uint64_t);
#define CALL(table, i, a, b, c, d, e) \
	((function)(table)[i])((uint64_t)(a), (uint64_t)(b), (uint64_t)(c), (uint64_t)(d), (uint64_t)(e))

static const uint8_t tcg2_protocol[] = "\x6c\x76\x7f\x60\x55\x74\xbe\x42\x93\x0b\xe4\xd7\x6d\xb2\x72\x0f";
static const uint8_t vendor[] = "holdfast's tests";
enum { NONVOLATILE_AND_VISIBLE = 7 };

// Commands for four bytes at the index 0x01500001, with the owner's empty password.
#define OWNER "\x40\0\0\x01"
#define INDEX "\x01\x50\0\x01"
#define PASSWORD "\0\0\0\x09\x40\0\0\x09\0\0\0\0\0"
static const char nv_define[] = "\x80\x02\0\0\0\x2d\0\0\x01\x2a" OWNER PASSWORD "\0\0\0\x0e" INDEX
	"\0\x0b\x02\x02\0\x02\0\0\0\x04";
static const char nv_read[] = "\x80\x02\0\0\0\x23\0\0\x01\x4e" OWNER INDEX PASSWORD "\0\x04\0\0";
static char nv_write[] = "\x80\x02\0\0\0\x27\0\0\x01\x37" OWNER INDEX PASSWORD "\0\x04....\0\0";
enum { VALUE_IN_WRITE = 33, CODE_IN_ANSWER = 6, VALUE_IN_ANSWER = 16 };

// submit returns the value in the answer to a command; 0 if that fails.
static uint32_t submit(void **tpm, const char *command) {
	uint8_t answer[64];
	if (!tpm || CALL(tpm, SUBMIT_COMMAND, tpm, command[5], command, sizeof answer, answer) ||
	    *(uint32_t *)(answer + CODE_IN_ANSWER))
		return 0;
	return *(uint32_t *)(answer + VALUE_IN_ANSWER);
}

static uint32_t variable(void **runtime) {
	uint32_t value = 0;
	uint64_t size = sizeof value;
	CALL(runtime, GET_VARIABLE, u"Count", vendor, 0, &size, &value);
	return value;
}

static void print(void **out, const uint16_t *text, uint32_t number) {
	uint16_t digits[11], *p = digits + 10;
	*p = 0;
	do
		*--p = '0' + number % 10;
	while (number /= 10);
	CALL(out, OUTPUT_STRING, out, text, 0, 0, 0);
	CALL(out, OUTPUT_STRING, out, p, 0, 0, 0);
}

static int has_v3(void) {
	const uint32_t basic = bit_AVX | bit_FMA | bit_F16C | bit_MOVBE | bit_XSAVE, more = bit_AVX2 | bit_BMI | bit_BMI2;
	uint32_t a, b, c, d, features, extended;
	__cpuid(1, a, b, features, d);
	__cpuid(0x80000001, a, b, extended, d);
	__cpuid_count(7, 0, a, b, c, d);
	return (features & basic) == basic && (b & more) == more && (extended & bit_LZCNT);
}

void start(void *image, void ***system) {
	void **in = system[CON_IN], **out = system[CON_OUT];
	void **runtime = system[RUNTIME_SERVICES], **boot = system[BOOT_SERVICES];
	void **tpm = 0, *timer;
	uint64_t which;
	const uint64_t timer_event = 0x80000000, periodic = 1, half_a_second = 5000000;
	CALL(boot, SET_WATCHDOG_TIMER, 0, 0, 0, 0, 0);
	CALL(boot, LOCATE_PROTOCOL, tcg2_protocol, 0, &tpm, 0, 0);
	CALL(boot, CREATE_EVENT, timer_event, 0, 0, 0, &timer);
	CALL(boot, SET_TIMER, timer, periodic, half_a_second, 0, 0);
	submit(tpm, nv_define); // it fails from the second boot on
	const uint32_t found_variable = variable(runtime), found_tpm = submit(tpm, nv_read);
	struct { uint16_t scan_code, character; } key;
	uint16_t mode = 'w';
	for (uint32_t behind = 1;; behind++) {
		CALL(boot, WAIT_FOR_EVENT, 1, &timer, &which, 0, 0);
		while (!CALL(in, READ_KEY, in, &key, 0, 0, 0))
			mode = key.character;
		*(uint32_t *)(nv_write + VALUE_IN_WRITE) = submit(tpm, nv_read) + 1;
		submit(tpm, nv_write);
		if (mode == 'r') {
			CALL(out, OUTPUT_STRING, out, u"resting\r\n", 0, 0, 0);
			continue;
		}
		uint32_t next = variable(runtime) + behind;
		CALL(runtime, SET_VARIABLE, u"Count", vendor, NONVOLATILE_AND_VISIBLE, sizeof next, &next);
		behind = 0;
		print(out, u"v3 ", has_v3());
		print(out, u", found ", found_variable);
		print(out, u" ", found_tpm);
		print(out, u", now ", variable(runtime));
		print(out, u" ", submit(tpm, nv_read));
		CALL(out, OUTPUT_STRING, out, u".\r\n", 0, 0, 0);
	}
}

// UEFI wants a table of relocations, even an empty one.
__attribute__((section(".reloc"), used)) static const uint32_t relocations[] = {0x1000, 12, 0};
