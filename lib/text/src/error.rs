//! Errors in input files: what is wrong, where, and how to fix it.

use std::fmt;

/// An error in an input file. Displayed as `FILE:LINE: FIELD: what is wrong: the fix`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileError {
    /// The file name as the user gave it.
    pub file: String,
    /// Line number, from 1; 0 if no single line is wrong.
    pub line: u64,
    /// Column or JSON member with the error; empty if none applies.
    pub field: String,
    /// What is wrong in the file.
    pub problem: String,
    /// What the user should write instead.
    pub fix: String,
}

impl FileError {
    /// An error that concerns a whole file.
    pub fn whole(file: &str, problem: impl Into<String>, fix: impl Into<String>) -> Self {
        Self::at(file, 0, "", problem, fix)
    }

    /// An error at a place in a file; `line` and `field` are as in [`FileError`].
    pub fn at(
        file: &str,
        line: u64,
        field: &str,
        problem: impl Into<String>,
        fix: impl Into<String>,
    ) -> Self {
        Self {
            file: file.to_owned(),
            line,
            field: field.to_owned(),
            problem: problem.into(),
            fix: fix.into(),
        }
    }
}

impl fmt::Display for FileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.file)?;
        if self.line > 0 {
            write!(f, ":{}", self.line)?;
        }
        if !self.field.is_empty() {
            write!(f, ": {}", self.field)?;
        }
        write!(f, ": {}: {}", self.problem, self.fix)
    }
}

impl std::error::Error for FileError {}
