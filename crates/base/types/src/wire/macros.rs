//! The macros with which a type lists the numbers of its fields. They implement [`Value`](super::Value).

/// Encodes a struct: `message! { Name { field = NUMBER, … } }`, in the order of the numbers.
///
/// - `field = NUMBER with codec` calls `codec::write` and `codec::read` instead of the methods of
///   [`Field`](crate::wire::Field), for a type that has another encoding in this place.
/// - `field` without a number is a value whose own fields are among those of this message.
/// - `message! { … }.check()` calls `check` on each decoded value and refuses the data when it returns an error.
#[macro_export]
macro_rules! message {
    ($name:ident { $($field:ident $(= $number:literal $(with $codec:ident)?)?),* $(,)? } $(.$check:ident())?) => {
        impl $crate::wire::Value for $name {
            fn encode(&self, out: &mut Vec<u8>) {
                let Self { $($field),* } = self;
                $($crate::field!(write $field, out $(, $number $(, $codec)?)?);)*
            }

            fn decode(raw: $crate::wire::Raw<'_>) -> Result<Self, $crate::wire::DecodeError> {
                let fields = $crate::wire::Fields::of(raw)?;
                let decoded = Self { $($field: $crate::field!(read fields $(, $number $(, $codec)?)?)),* };
                $(decoded.$check().map_err($crate::wire::malformed)?;)?
                Ok(decoded)
            }
        }
    };
}

/// Encodes an enum as one field, whose number says which variant it is:
/// `oneof! { Name { Struct { field = NUMBER, … } = NUMBER, Tuple(value) = NUMBER, Unit {} = NUMBER } }`.
///
/// The fields of a variant are written like those of [`message!`](crate::message).
#[macro_export]
macro_rules! oneof {
    ($name:ident { $(
        $variant:ident
        $({ $($field:ident $(= $field_number:literal $(with $codec:ident)?)?),* $(,)? })?
        $(($value:ident))?
        = $number:literal
    ),* $(,)? }) => {
        impl $crate::wire::Value for $name {
            fn encode(&self, out: &mut Vec<u8>) {
                match self {$(
                    Self::$variant $({ $($field),* })? $(($value))? => {
                        $($crate::wire::put_bytes($number, out, |_out| {
                            $($crate::field!(write $field, _out $(, $field_number $(, $codec)?)?);)*
                        });)?
                        $($crate::wire::put($number, $value, out);)?
                    }
                )*}
            }

            fn decode(raw: $crate::wire::Raw<'_>) -> Result<Self, $crate::wire::DecodeError> {
                match $crate::wire::Fields::of(raw)?.last_of(&[$($number),*]) {
                    $(Some(($number, raw)) => {
                        $(
                            let _fields = $crate::wire::Fields::of(raw)?;
                            Ok(Self::$variant {
                                $($field: $crate::field!(read _fields $(, $field_number $(, $codec)?)?)),*
                            })
                        )?
                        $($crate::wire::Value::decode(raw).map(|$value| Self::$variant($value)))?
                    })*
                    _ => Err($crate::wire::DecodeError::UnknownRecord),
                }
            }
        }
    };
}

/// Encodes an enum without values as a number: `codes! { Name { Variant = NUMBER, … } }`.
#[macro_export]
macro_rules! codes {
    ($name:ident { $($variant:ident = $code:literal),* $(,)? }) => {
        impl $crate::wire::Value for $name {
            const IS_NUMBER: bool = true;

            fn encode(&self, out: &mut Vec<u8>) {
                let code = match self {$(
                    Self::$variant => $code,
                )*};
                $crate::wire::put_number(code, out);
            }

            fn decode(raw: $crate::wire::Raw<'_>) -> Result<Self, $crate::wire::DecodeError> {
                match raw.number()? {
                    $($code => Ok(Self::$variant),)*
                    unknown => Err($crate::wire::malformed(format!(
                        concat!("this version does not know the ", stringify!($name), " {}"), unknown
                    ))),
                }
            }
        }
    };
}

/// Encodes newtypes of [`number!`](crate::number) like the numbers in them: `numbers! { Name, … }`.
#[macro_export]
macro_rules! numbers {
    ($($name:ident),* $(,)?) => {$(
        impl $crate::wire::Value for $name {
            const IS_NUMBER: bool = true;

            fn encode(&self, out: &mut Vec<u8>) {
                $crate::wire::Value::encode(&self.get(), out);
            }

            fn decode(raw: $crate::wire::Raw<'_>) -> Result<Self, $crate::wire::DecodeError> {
                $crate::wire::Value::decode(raw).map(Self::new)
            }
        }
    )*};
}

/// Writes or reads one field of a message, according to what follows its name.
#[doc(hidden)]
#[macro_export]
macro_rules! field {
    (write $field:ident, $out:ident) => {
        $crate::wire::Value::encode($field, $out)
    };
    (write $field:ident, $out:ident, $number:literal) => {
        $crate::wire::Field::write($field, $number, $out)
    };
    (write $field:ident, $out:ident, $number:literal, $codec:ident) => {
        $codec::write($field, $number, $out)
    };
    (read $fields:ident) => {
        $crate::wire::Value::decode($fields.message())?
    };
    (read $fields:ident, $number:literal) => {
        $crate::wire::Field::read(&$fields, $number)?
    };
    (read $fields:ident, $number:literal, $codec:ident) => {
        $codec::read(&$fields, $number)?
    };
}
