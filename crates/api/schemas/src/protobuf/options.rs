//! Removes the options that decoding does not need. The compiler would interpret their names and values by recursion
//! without a limit, and an overflow of the stack ends the process.

use protox::prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FileDescriptorProto, UninterpretedOption,
};

/// Keeps only the plain options of messages and enums, such as `map_entry` and `allow_alias`.
pub(super) fn keep_plain(file: &mut FileDescriptorProto) {
    (file.options, file.service) = (None, Vec::new());
    file.extension.iter_mut().for_each(|field| field.options = None);
    file.message_type.iter_mut().for_each(in_message);
    file.enum_type.iter_mut().for_each(in_enum);
}

fn in_message(message: &mut DescriptorProto) {
    message.options.iter_mut().for_each(|options| options.uninterpreted_option.retain(is_plain));
    message.field.iter_mut().chain(&mut message.extension).for_each(|field| field.options = None);
    message.extension_range.iter_mut().for_each(|range| range.options = None);
    message.oneof_decl.iter_mut().for_each(|oneof| oneof.options = None);
    message.nested_type.iter_mut().for_each(in_message);
    message.enum_type.iter_mut().for_each(in_enum);
}

fn in_enum(kind: &mut EnumDescriptorProto) {
    kind.options.iter_mut().for_each(|options| options.uninterpreted_option.retain(is_plain));
    kind.value.iter_mut().for_each(|value| value.options = None);
}

fn is_plain(option: &UninterpretedOption) -> bool {
    matches!(&option.name[..], [name] if !name.is_extension) && option.aggregate_value.is_none()
}
