//! The imports that Confluent's serializers do not register, because they expect every reader to know them.
//!
//! Only what decoding needs is here: the names, types and numbers of the fields.

/// Returns the text of such a file.
pub(super) fn text_of(file: &str) -> Option<String> {
    let (directory, name) = file.strip_suffix(".proto")?.rsplit_once('/')?;
    let body = match (directory, name) {
        // It only declares options, which are removed before a file is compiled.
        ("confluent", "meta") => String::new(),
        ("confluent/type", "decimal") => message("Decimal", "bytes value, uint32 precision, int32 scale"),
        ("confluent/type", "variant") => message("Variant", "bytes metadata, bytes value"),
        ("confluent/types", "decimal") => r#"import public "confluent/type/decimal.proto";"#.to_owned(),
        ("google/type", name) => google_type(name)?,
        _ => return None,
    };
    Some(format!(r#"syntax = "proto3"; package {}; {body}"#, directory.replace('/', ".")))
}

fn google_type(name: &str) -> Option<String> {
    Some(match name {
        "calendar_period" => {
            enumeration("CalendarPeriod", "CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR")
        }
        "color" => {
            import("wrappers") + &message("Color", "float red, float green, float blue, protobuf.FloatValue alpha")
        }
        "date" => message("Date", "int32 year, int32 month, int32 day"),
        "datetime" => {
            let fields = "int32 year, int32 month, int32 day, int32 hours, int32 minutes, int32 seconds, int32 nanos, \
                          protobuf.Duration utc_offset, TimeZone time_zone";
            import("duration") + &message("DateTime", fields) + &message("TimeZone", "string id, string version")
        }
        "dayofweek" => {
            enumeration("DayOfWeek", "DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY")
        }
        "decimal" => message("Decimal", "string value"),
        "expr" => message("Expr", "string expression, string title, string description, string location"),
        "fraction" => message("Fraction", "int64 numerator, int64 denominator"),
        "interval" => {
            import("timestamp") + &message("Interval", "protobuf.Timestamp start_time, protobuf.Timestamp end_time")
        }
        "latlng" => message("LatLng", "double latitude, double longitude"),
        "localized_text" => message("LocalizedText", "string text, string language_code"),
        "money" => message("Money", "string currency_code, int64 units, int32 nanos"),
        "month" => enumeration(
            "Month",
            "MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER",
        ),
        "phone_number" => {
            let fields = numbered("optional string e164_number, ShortCode short_code, string extension".split(','), 1);
            format!("message PhoneNumber {{ {} {fields} }}", message("ShortCode", "string region_code, string number"))
        }
        "postal_address" => message(
            "PostalAddress",
            "int32 revision, string region_code, string language_code, string postal_code, string sorting_code, \
             string administrative_area, string locality, string sublocality, repeated string address_lines, \
             repeated string recipients, string organization",
        ),
        "quaternion" => message("Quaternion", "double x, double y, double z, double w"),
        "timeofday" => message("TimeOfDay", "int32 hours, int32 minutes, int32 seconds, int32 nanos"),
        _ => return None,
    })
}

fn import(name: &str) -> String {
    format!(r#"import "google/protobuf/{name}.proto";"#)
}

fn message(name: &str, fields: &str) -> String {
    format!("message {name} {{ {} }}", numbered(fields.split(','), 1))
}

fn enumeration(name: &str, values: &str) -> String {
    format!("enum {name} {{ {} }}", numbered(values.split(' '), 0))
}

/// All of these types number their members without gaps.
fn numbered<'a>(members: impl Iterator<Item = &'a str>, first: u32) -> String {
    members.zip(first..).map(|(member, number)| format!("{member} = {number};")).collect()
}
