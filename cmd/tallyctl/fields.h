/* fields.h: the type of each field in tallyctl's JSON and in @status. A name has one type wherever
 * it appears, and any field may be null. tallyctl.1 lists the same table. */
#ifndef TALLY_CMD_TALLYCTL_FIELDS_H
#define TALLY_CMD_TALLYCTL_FIELDS_H

enum value_type {
	VALUE_UNKNOWN,
	VALUE_BOOLEAN,
	VALUE_NUMBER,
	VALUE_STRING,
	VALUE_TIME, /* A string from ctl_json_time. */
	VALUE_OBJECT,
	VALUE_NUMBERS, /* This type and the following ones are arrays. */
	VALUE_STRINGS,
	VALUE_OBJECTS,
	VALUE_TYPES
};

/* Returns VALUE_UNKNOWN for a name that is not in the table. Only the main thread may call it. */
enum value_type field_type(const char *name);

#endif
