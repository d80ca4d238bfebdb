//! Tables of typed values: the headers of messages, and the arguments of declarations.
